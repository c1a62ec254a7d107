"""`hubex topology apply` gives the hub's users their current password, and never an earlier one."""

import json
from pathlib import Path
from uuid import uuid4

import pytest

from router.broker.management import Management, Unauthorized, monitor_api
from router.settings.config import load_config
from tests.support.altered_api import api_without
from tests.support.secret_files import secret_file
from tests.support.site import Site

PREFIX = "fr.health.pw."
A, NEW = PREFIX + "a", PREFIX + "new"


class Account:
    """The hub's user for monitoring, and this machine's file of its password."""

    def __init__(self, site):
        self.site = site
        self.user = f"{PREFIX}monitor-{uuid4().hex}"
        self.file = Path(secret_file(site.folder, "leaked"))
        self.settings = {
            "HUBEX_MONITOR__USER": self.user,
            "HUBEX_MONITOR__PASSWORD_FILE": str(self.file),
        }
        self.record = f"hubex-password-record-of-{self.user}"
        self.record_of_5_0 = f"hubex-passwords-of-{self.user}"

    def apply(self, password):
        self.file.write_text(password)
        return "\n".join(self.site.done("topology", "apply"))

    def works(self, password):
        try:
            return bool(Management(self.site.api.url, self.user, password).get("whoami"))
        except Unauthorized:
            return False

    def exported(self):
        """Return the user as a file of definitions has it."""
        return next(u for u in self.site.api.get("definitions")["users"] if u["name"] == self.user)

    def restore(self, exported):
        self.site.api.post("definitions", body={"users": [exported]})

    def parameters(self):
        listed = self.site.api.get("global-parameters")
        return {each["name"]: each["value"] for each in listed if self.user in each["name"]}


@pytest.fixture
def site(cluster, tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    made = Site(cluster, tmp_path, capsys, PREFIX, "passwords")
    made.write(A)
    yield made
    made.close()


@pytest.fixture
def account(site, monkeypatch):
    made = Account(site)
    for name, value in made.settings.items():
        monkeypatch.setenv(name, value)
    made.apply("leaked")
    assert made.works("leaked")
    return made


def test_a_new_password_comes_into_force_and_a_second_run_changes_nothing(site, account):
    running = monitor_api(load_config(site.file, account.settings))

    account.file.write_text("new")
    assert f"~ password of {account.user}" in site.done("topology", "plan")
    assert account.works("leaked")
    assert account.apply("new") == f"~ password of {account.user}"

    assert running.get("whoami")["tags"] == ["monitoring"]
    assert not account.works("leaked")
    assert account.apply("new") == "nothing to change"


@pytest.mark.parametrize("is_deleted", (False, True))
def test_a_machine_with_an_old_file_applies_the_rest_and_says_so(site, account, is_deleted):
    account.apply("new")
    if is_deleted:
        site.api.delete("users", account.user)

    account.file.write_text("leaked")
    site.write(A, NEW)
    for command in ("plan", "apply"):
        said = "\n".join(site.done("topology", command))
        assert f"{account.file} is old" in said and f"~ password of {account.user}" not in said
    assert site.clients() == ["a", "new"]
    assert not account.works("leaked") and account.works("new") is not is_deleted

    assert "is old" not in account.apply("new")
    assert account.works("new")


def test_a_password_that_an_import_of_definitions_brought_back_is_replaced_again(site, account):
    exported = account.exported()
    account.apply("new")
    account.restore(exported)
    assert account.works("leaked")

    account.file.write_text("leaked")
    assert "is an old one on the broker" in site.refused("topology", "apply")

    assert account.apply("new") == f"~ password of {account.user}"
    assert account.works("new") and not account.works("leaked")


def test_the_record_has_no_hash_that_is_quick_to_try(account):
    weak = account.exported()["password_hash"]
    account.apply("new")
    (record,) = account.parameters().values()
    assert [set(each) for each in record["hashes"]] == [{"algorithm", "salt", "scrypt"}] * 2
    assert weak not in json.dumps(record)


@pytest.mark.parametrize("has_own_record", (False, True))
def test_a_change_that_5_0_has_recorded_counts_and_is_hardened(site, account, has_own_record):
    exported = [account.exported()]
    site.api.put("users", account.user, body={"password": "new", "tags": "monitoring"})
    exported.append(account.exported())
    fields = "password_hash", "hashing_algorithm"
    value = [{field: user[field] for field in fields} for user in exported]
    site.api.put("global-parameters", account.record_of_5_0, body={"value": value})
    if not has_own_record:
        site.api.delete("global-parameters", account.record)

    for _ in range(2):
        assert f"{account.file} is old" in account.apply("leaked")
        assert list(account.parameters()) == [account.record]
    assert account.apply("new") == "nothing to change" and account.works("new")

    account.apply("newest")
    site.api.put("global-parameters", account.record_of_5_0, body={"value": value})
    assert account.apply("newest") == "nothing to change"
    assert f"{account.file} is old" in account.apply("new")


@pytest.mark.parametrize("value", ("x", [1], {"hashes": [{"salt": "!"}]}))
def test_a_damaged_record_gives_one_line_with_the_way_out(site, account, value):
    site.api.put("global-parameters", account.record, body={"value": value})
    assert f"clear_global_parameter {account.record}" in site.refused("topology", "apply")
    site.done("clients", "block", A)

    site.api.delete("global-parameters", account.record)
    assert account.apply("leaked") == "nothing to change"


def test_commands_work_on_a_broker_that_shows_no_hash(site, account, monkeypatch):
    with api_without(site.api.url, "users", "password_hash") as url:
        monkeypatch.setenv("HUBEX_MANAGEMENT__URL", url)
        assert site.done("topology", "plan")[-1] == "nothing to change"
        assert account.apply("new") == f"~ password of {account.user}"
        site.done("clients", "add", NEW, "--vhost", "passwords")
    assert account.works("new")


@pytest.mark.parametrize(
    ("resource", "field"),
    [("users", "tags"), ("overview", "rabbitmq_version"), ("policies", "apply-to")],
)
def test_an_answer_that_lacks_a_field_gives_one_line(site, account, monkeypatch, resource, field):
    with api_without(site.api.url, resource, field) as url:
        monkeypatch.setenv("HUBEX_MANAGEMENT__URL", url)
        assert f"missing required field `{field}`" in site.refused("topology", "apply")
