"""The commands that describe the models: `hubex schemas diff`, `asyncapi` and `specs build`."""

import json
from typing import Any

import pytest

from tests.support.shell import Shell

pytestmark = pytest.mark.ci


def test_schemas_diff_counts_the_changes_and_fails_on_those_that_break_senders(
    shell: Shell,
) -> None:
    code, out, _ = shell("schemas", "diff", "v2", "v3", "--lang", "en")
    assert code == 1 and out[0] == "v2 → v3"
    assert "  RS-ER resource.vehicleType  becomes required" in out
    code, printed, _ = shell("schemas", "diff", "v2", "v3", "--format", "json")
    changes = json.loads(printed[0])
    assert code == 1 and out[1:4] == [
        f"{_count(changes, True, True):>5}  breaks senders and recipients",
        f"{_count(changes, True, False):>5}  breaks senders",
        f"{_count(changes, False, True):>5}  breaks recipients",
    ]
    _, document, _ = shell("schemas", "diff", "v2", "v3", "--format", "markdown", "--lang", "fr")
    assert "| RS-ER | `resource.vehicleType` | devient obligatoire |" in document


@pytest.mark.parametrize("form", ["text", "markdown"])
def test_schemas_diff_only_counts_the_changes_that_break_nobody_unless_asked(
    shell: Shell, form: str
) -> None:
    command = ("schemas", "diff", "v1", "v2", "--lang", "en", "--format", form)
    brief = "\n".join(shell(*command)[1])
    assert "reaks nobody" in brief and "was called RPIS" not in brief
    assert "was called RPIS" in "\n".join(shell(*command, "--all")[1])


def _count(changes: list[dict[str, Any]], senders: bool, recipients: bool) -> int:
    return sum(
        (each["breaks_senders"], each["breaks_recipients"]) == (senders, recipients)
        for each in changes
    )


def test_schemas_diff_of_a_model_pack_with_itself_shows_no_change(shell: Shell) -> None:
    assert shell("schemas", "diff", "v3", "v3")[:2] == (0, ["v3 → v3: nothing differs"])


def test_schemas_diff_names_the_known_packs_when_given_an_unknown_one(shell: Shell) -> None:
    code, _, err = shell("schemas", "diff", "v2", "v4")
    assert code == 2 and err.endswith("there are: v1, v2, v3\n")


def test_hubex_asyncapi_prints_a_json_document_and_fails_on_an_unknown_pack_or_absent_broker(
    shell: Shell,
) -> None:
    code, out, _ = shell("asyncapi")
    made = json.loads("\n".join(out))
    assert code == 0 and made["asyncapi"] == "3.0.0" and made["servers"].keys() == {"v"}
    assert shell("asyncapi", "--pack", "v9")[0] == 2
    code, out, err = shell("asyncapi", "--client", "fr.health.a")
    # A client's names are in the directory on the broker.
    assert (code, out) == (2, []) and "127.0.0.1:1" in err


def test_building_the_specification_site_refuses_an_output_folder_that_is_not_empty(
    shell: Shell,
) -> None:
    code, _, err = shell("specs", "build", ".")
    assert (code, err) == (2, "hubex: .: is not empty: name a new or empty folder\n")
