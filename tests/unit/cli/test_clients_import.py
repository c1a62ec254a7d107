"""`hubex clients import`: the national hub's files become the directory's file."""

import shutil
from datetime import UTC, datetime
from itertools import permutations
from typing import Any

import pytest
import yaml
from msgspec.structs import replace

from router.core.directory.clients import Client, Format, Naming
from router.core.directory.listing import Listing
from router.core.directory.version import Content, Version, completed
from router.core.directory.vhosts import FIRE, HEALTH, Vhost
from router.directory.file import (
    DirectoryFile,
    read_directory_file,
    write_directory,
    write_directory_file,
)
from router.settings.pack_folders import shipped_packs
from tests.support.audit import actions_in
from tests.support.national import ACTIVE, GPS, NEXSIS, RC, SMUR, V1, V2, V3, entry
from tests.support.shell import Shell

A, B, C = "fr.health.samu76A", "fr.health.samu76B", "fr.health.region"
HUB = "fr.health.hub"
TO_ACTIVE = {"vhostTargetPerHubexPartner": {"fire": ACTIVE}}
WIDE = (
    "\ufeffclient_id;useXML;directCISU;editor;lrm_test;15-15;15-nexsis;15-smur;\r\n"
    f"{A};true;false;X;true;2.1,1.5;;1.7;\r\n"
)
SUPPORTED = (
    "common;ReferenceWrapper,"
    f"ErrorWrapper\n{V3};CreateCaseHealthWrapper\n{ACTIVE};CreateCaseWrapper\n"
)
HELM = f"""
replicas: 2
annuaire:
  clients:
    - client_id: {A}
      client_name: SAMU 76 A
      client_type: SAMU
      lrmPerimeterVersions: [2.1, 1.5]
      smurPerimeterVersions: ["1.7"]
      isLinkedToNexsis: false
      annuaire: {{lrm: true, cap: true, cisu: false}}
    - {{client_id: fr.fire.sdis76, client_type: SDIS, annuaire: {{cisu: true}}}}
    - {{client_id: {NEXSIS}, cisuPerimeterVersions: [1.9]}}
"""


@pytest.fixture(autouse=True)
def _no_directory(shell: Shell) -> None:
    shell.directory.unlink()


def file_of(*clients: dict[str, Any], **top: object) -> str:
    return yaml.safe_dump({"clients": list(clients), **top})


def run(shell: Shell, *texts: str | bytes, vhost: str = "") -> tuple[int, list[str], str]:
    """Import files whose names tell nothing of their form."""
    for at, text in enumerate(texts):
        (shell.folder / f"file{at}").write_bytes(text.encode() if isinstance(text, str) else text)
    return shell(
        "clients",
        "import",
        *(f"file{at}" for at in range(len(texts))),
        *(("--vhost", vhost) * bool(vhost)),
    )


def imports(shell: Shell, *texts: str, vhost: str = "") -> str:
    code, out, err = run(shell, *texts, vhost=vhost)
    assert (code, err) == (0, "")
    return "\n".join(out)


def content(shell: Shell) -> Content:
    return read_directory_file(shell.directory).content


def client(shell: Shell, client_id: str) -> Client:
    return next(each for each in content(shell).clients if each.id == client_id)


def applied(shell: Shell, before: Version | None) -> Version:
    """Do to the file what `topology apply` does, and return the version in force."""
    version = Version(
        number=1, by="", at=datetime.now(UTC), content=completed(content(shell), before)
    )
    write_directory_file(shell.directory, DirectoryFile(1, version.content))
    return version


def route(version: Version, sent_on: str, party: str) -> str:
    found = version.content.routes(HUB).find(sent_on, party)
    return "none" if found is None else found.vhost


# ---- the forms -----------------------------------------------------------------------------------


def test_clients_import_creates_vhosts_clients_and_routes_in_an_empty_directory(
    shell: Shell,
) -> None:
    first = entry(
        A,
        V3,
        V1,
        common_name=f"{A}.fr",
        editor="X",
        useXml=True,
        inhibitedUseCases=["ResourcesInfoWrapper"],
    )
    said = imports(
        shell,
        file_of(first, entry("fr.fire.sdisZ", RC), majorModelVersionPerVhost={V1: "v1", V2: "v2"}),
    )
    assert content(shell).vhosts == (
        Vhost(V1, "v1", HEALTH),
        Vhost(V2, "v2", HEALTH),
        Vhost(V3, "v3", HEALTH),
        Vhost(RC, "v3", FIRE),
    )
    plain = Client("", naming=Naming.FLAT, notices=False)
    routed = replace(plain, id=A, vhosts=(V3, V1), receives=(V3, V1))
    assert content(shell).clients == (
        replace(routed, editor="X", format=Format.XML, logins=(f"{A}.fr",), declines=("RS-RI",)),
        replace(plain, id="fr.fire.sdisZ", format=Format.JSON, vhosts=(RC,)),
    )
    assert (
        f"published generation: {V3} is v3, {RC} is v3." in said and "GiB free on each node" in said
    )
    version = applied(shell, None)
    assert [route(version, sent_on, A) for sent_on in (V1, V2, V3, RC)] == [V1, V1, V3, V1]


def test_clients_import_keeps_yaml_versions_that_look_like_numbers_as_text(shell: Shell) -> None:
    text = f"""
        usual: &usual {{editor: 007, perimeters: [{{name: 15-15, versions: [2.0, 1.10]}}]}}
        clients: [{{<<: *usual, CLIENT_ID: {A}}}]
        majorModelVersionPerVhost: {{15-15_v1.10: v1, {ACTIVE}: vactive}}
    """
    assert "does not read these keys: usual" in imports(shell, text)
    assert (client(shell, A).vhosts, client(shell, A).editor) == ((V2, "15-15_v1.10"), "007")
    assert content(shell).vhost(ACTIVE) == Vhost(ACTIVE, "v3", FIRE)


def test_clients_import_reads_vhosts_from_csv_version_columns_and_ignores_the_test_flag(
    shell: Shell,
) -> None:
    assert "can read only test clients" in imports(shell, WIDE)
    vhosts = (V3, V1, SMUR)
    assert client(shell, A) == Client(
        A, "X", Naming.FLAT, Format.XML, vhosts=vhosts, receives=vhosts, notices=False
    )


@pytest.mark.parametrize(
    "header", ["", "client_id;useXML;directCISU;editor\n", "CLIENT_ID;usexml;DirectCisu;editor;\n"]
)
def test_clients_import_puts_clients_of_a_csv_without_versions_on_the_given_vhost(
    shell: Shell, header: str
) -> None:
    write_directory(
        shell.directory, (), vhosts=(Vhost("v", "v3", HEALTH), Vhost("fire", "v3", FIRE))
    )
    text = f"{header}{A};non;TRUE;X\n\n{B};1;false;Y\n"
    assert (
        "give --vhost" in run(shell, text)[2]
        and "unknown vhost 'y'" in run(shell, text, vhost="y")[2]
    )
    imports(shell, text, vhost="v")
    assert [(each.vhosts, each.format) for each in content(shell).clients] == [
        (("v", "fire"), None),
        (("v",), Format.XML),
    ]
    assert "--vhost is for" in run(shell, WIDE, vhost="v")[2]


def test_clients_import_reads_clients_and_annuaire_listings_from_helm_values(
    shell: Shell,
) -> None:
    said = imports(shell, HELM)
    assert content(shell).listings == (
        Listing(A, "SAMU 76 A", "SAMU", ("15-15", "15-cap")),
        Listing("fr.fire.sdis76", "", "SDIS", ("15-nexsis",)),
    )
    assert [each.id for each in content(shell).clients] == [A, NEXSIS]
    assert "replicas" in said and "isLinkedToNexsis" in said
    assert f"- listing {A}" in imports(
        shell, HELM.replace("annuaire: {lrm: true, cap: true, cisu: false}", "")
    )


def test_clients_import_limits_vhosts_to_their_message_types_and_warns_about_vehicle_lists(
    shell: Shell,
) -> None:
    text = "vhost;supported_messages\n" + SUPPORTED.replace(
        "ErrorWrapper", "ErrorWrapper,EmsiWrapper"
    )
    said = imports(shell, file_of(entry(A, V1)), f"{text}15-15_v9;EmsiWrapper")
    assert {each.name: each.use_cases for each in content(shell).vhosts} == {
        V1: (),
        V3: ("RS-EDA", "EMSI"),
        ACTIVE: ("RC-EDA", "EMSI"),
    }
    assert (
        f"correct that for: {ACTIVE}." in said
        and f"carries what it did: {V1}." in said
        and "15-15_v9" in said
    )
    imports(shell, f"common;ReferenceWrapper,ErrorWrapper\n{V1};\n")
    assert content(shell).vhosts[0].use_cases == ("RC-REF", "RS-ERROR")


def test_clients_import_gives_the_same_directory_for_files_imported_in_any_order(
    shell: Shell,
) -> None:
    first = entry(A, V3, V1, SMUR, common_name="a", useXML=True, inhibitedUseCases=["EmsiWrapper"])
    files = (file_of(first, entry(NEXSIS, RC), **TO_ACTIVE), WIDE, HELM, SUPPORTED)
    imports(shell, *files)
    together = content(shell).entries()
    for order in permutations(files):
        shell.directory.unlink()
        for text in order:
            imports(shell, text)
        assert content(shell).entries() == together


# ---- vhosts --------------------------------------------------------------------------------------


def test_clients_import_keeps_a_custom_pack_of_the_stated_generation_and_refuses_a_mismatch(
    shell: Shell,
) -> None:
    (folder := shell.folder / "packs" / "3.4.1").mkdir(parents=True)
    (folder / "manifest.json").write_bytes((shipped_packs() / "v3" / "manifest.json").read_bytes())
    vhost = Vhost(V3, "3.4.1", HEALTH, trial_pack="3.5.0")
    write_directory(shell.directory, (), vhosts=(vhost,))
    imports(shell, file_of(entry(A, V3), majorModelVersionPerVhost={V3: "v3"}))
    assert content(shell).vhosts == (vhost,)
    assert (
        "says v2, but its pack 3.4.1 is v3"
        in run(shell, file_of(majorModelVersionPerVhost={V3: "v2"}))[2]
    )


def test_clients_import_pins_an_existing_client_to_its_only_vhost_when_it_adds_other_vhosts(
    shell: Shell,
) -> None:
    write_directory(shell.directory, [Client(B)], vhosts=(Vhost("v", "v3", HEALTH),))
    imports(shell, WIDE)
    assert client(shell, B) == Client(B, vhosts=("v",))


# ---- NexSIS --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "text, vhosts, said",
    [
        (
            file_of(entry(NEXSIS, ACTIVE, RC), vhostTargetPerHubexPartner={"fire": RC}),
            (ACTIVE, RC),
            "Partner says",
        ),
        (file_of(entry(NEXSIS, RC, useXML=False), **TO_ACTIVE), (RC, ACTIVE), "always get XML"),
        (file_of(entry(A, V3), **TO_ACTIVE), (ACTIVE,), "It was added"),
        (file_of(entry(NEXSIS, RC, GPS)), (RC,), f"NexSIS is not on: {GPS}"),
        (file_of(entry(NEXSIS, RC, ACTIVE)), (RC, ACTIVE), "its own vhost, since no file has"),
    ],
    ids=["named", "not listed there", "not listed", "last listed", "active"],
)
def test_clients_import_makes_the_national_fire_service_system_a_partner_hub(
    shell: Shell, text: str, vhosts: tuple[str, ...], said: str
) -> None:
    assert said in imports(shell, text)
    nexsis = client(shell, NEXSIS)
    assert (nexsis.vhosts, nexsis.publish_keys, nexsis.users) == (
        vhosts,
        ("fr.fire.sga",),
        (NEXSIS,),
    )
    assert (nexsis.is_health, nexsis.reports, nexsis.wire_format) == (False, False, Format.XML)
    version = applied(shell, None)
    assert {
        route(version, on, party) for on in vhosts for party in ("fr.fire.sdis1", "fr.cisu.x")
    } == {vhosts[-1]}
    assert imports(shell, text).endswith("nothing changed")


def test_clients_import_turns_the_sga_entry_into_a_login_and_a_vhost_of_the_nexsis_client(
    shell: Shell,
) -> None:
    text = file_of(entry("fr.fire.sga", RC, common_name="sga"), entry(NEXSIS, ACTIVE))
    imports(shell, text)
    assert [(each.id, each.users, each.vhosts) for each in content(shell).clients] == [
        (NEXSIS, (NEXSIS, "sga"), (ACTIVE, RC))
    ]
    assert imports(shell, text).endswith("nothing changed")


def test_clients_import_routes_a_fire_service_linked_to_nexsis_through_it_even_with_a_login(
    shell: Shell,
) -> None:
    linked = {
        "cisuPerimeterVersions": ["1.9"],
        "isLinkedToNexsis": True,
        "annuaire": {"cisu": True},
    }
    behind, own = "fr.fire.sdis75", "fr.fire.sdis76"
    text = file_of(
        *({"client_id": each} | linked for each in (A, behind, NEXSIS)),
        entry(own, RC, common_name="sdis", **linked),
    )
    said = imports(shell, text)
    routes = applied(shell, None).content.routes(HUB)
    assert [routes.describe(FIRE, each) for each in (A, behind, own)] == [
        RC,
        *[f"{RC} by {NEXSIS}"] * 2,
    ]
    assert routes.speaks_for(client(shell, NEXSIS), behind)
    assert behind in [each.id for each in content(shell).listings]
    assert (
        f"NexSIS sends and receives for: {behind}, {own}." in said
        and f"no route of: {A}, {NEXSIS}." in said
    )
    assert f"common_name of a fire service that NexSIS serves: {own}." in said
    assert imports(shell, text).endswith("nothing changed")


def test_clients_import_warns_that_the_legacy_direct_routing_flag_is_ignored(shell: Shell) -> None:
    entries = entry(A, V3, RC), entry(B, V3, directCisu=True), entry(C, V3, RC, directCISU=True)
    said = imports(shell, file_of(*entries, entry("fr.fire.sdis76", RC), **TO_ACTIVE))
    assert [route(applied(shell, None), ACTIVE, each) for each in (A, B, C)] == [RC, V3, RC]
    assert (
        "directCISU plays no part" in said
        and f"its inboxes there: {A}." in said
        and f"health models: {B}." in said
    )
    assert "nor send for it: fr.fire.sdis76." in said


# ---- logins --------------------------------------------------------------------------------------


def test_clients_import_adds_renames_and_removes_logins_from_additional_permissions(
    shell: Shell,
) -> None:
    def logins(**platform: object) -> list[tuple[str, ...]]:
        imports(
            shell, file_of(entry(A, V3, common_name="a"), entry(B, V3), entry(C, V3, **platform))
        )
        return [each.users for each in content(shell).clients]

    assert logins(common_name="c", additional_permissions=[A, B]) == [("a", "c"), (B, "c"), ("c",)]
    imports(shell, WIDE)
    assert client(shell, A).users == ("a", "c")
    assert logins(common_name="d", additionalPermissions=[A]) == [("a", "d"), (B,), ("d",)]
    assert logins(common_name="d") == [("a",), (B,), ("d",)]


def test_clients_import_resolves_short_client_ids_in_additional_permissions(shell: Shell) -> None:
    imports(
        shell,
        "client_id;CommonName;additionalPermissions;P: "
        f"15-15\n{A};a;;2.1\n{B};;;2.1\n{C};;samu76A;2.1",
    )
    assert [each.users for each in content(shell).clients] == [("a", C), (B,), (C,)]
    imports(
        shell,
        file_of({"client_id": "region", "common_name": C, "additional_permissions": ["samu76B"]}),
    )
    assert [each.users for each in content(shell).clients] == [("a",), (B, C), (C,)]


# ---- a second import -----------------------------------------------------------------------------


def test_a_second_clients_import_shows_and_writes_the_changed_vhosts(shell: Shell) -> None:
    imports(
        shell,
        file_of(entry(A, V1, inhibitedUseCases=["EmsiWrapper"]), entry(B, V1, V3), entry(C, V3)),
    )
    first = applied(shell, None)
    text = file_of(entry(A, V3, GPS, RC), entry(B, V3, V1), entry("fr.health.new", V2))
    said = imports(shell, text).splitlines()
    assert {
        f"+ vhost {GPS} (15-GPS, pack v3)",
        f"    vhosts: {V1} -> {V3}, {RC}, {GPS}",
        "    declines: EMSI -> (not set)",
        f"route of {A}, 15-15: {V1} -> {V3}",
        f"  In the directory but not in the files; they stay until `hubex clients remove`: {C}.",
    } <= {*said}
    assert read_directory_file(shell.directory).version == 1, (
        "only `topology apply` makes a version"
    )
    second = applied(shell, first)
    assert [route(second, on, A) for on in (V1, RC, GPS)] == [V3, RC, GPS] and route(
        second, V2, B
    ) == V1
    before = shell.directory.stat().st_ino
    assert (
        imports(shell, text).endswith("nothing changed") and shell.directory.stat().st_ino == before
    )


def test_a_second_clients_import_keeps_local_settings_that_the_imported_files_lack(
    shell: Shell,
) -> None:
    own = Client(
        A,
        test=True,
        blocked=True,
        phone="15",
        groups=("west",),
        vhosts=(V1, "own"),
        logins=(A, "spare"),
    )
    write_directory(
        shell.directory, [own], vhosts=(Vhost(V1, "v1", HEALTH), Vhost("own", "v3", "15-GPS"))
    )
    rule = '\n# ours\n[[sharing.rule]]\nname = "no"\nallow = false\nfrom = ["group:west"]\n'
    shell.directory.write_text(shell.directory.read_text() + rule)
    said = imports(shell, file_of(entry(A, V3)))
    assert client(shell, A) == replace(own, vhosts=(V3, "own"), receives=(V3, "own"))
    assert rule in shell.directory.read_text()
    assert f"spare for {A}" in said and 'naming = "flat"' in said and "cannot speak of own" in said


def test_clients_import_summarises_three_hundred_new_clients_on_one_screen(shell: Shell) -> None:
    said = imports(
        shell, file_of(*(entry(f"fr.health.samu{at}", V1, V3, lrm_test=True) for at in range(300)))
    )
    assert "+ 300 clients" in said and "and 294 more" in said and len(said) < 80 * 24


def test_clients_import_is_audited_once_and_refused_if_the_audit_log_is_unwritable(
    shell: Shell,
) -> None:
    (audit := shell.folder / "audit.log").mkdir()
    code, _, err = run(shell, file_of(entry(A, V3)))
    assert code == 2 and "audit file" in err and not shell.directory.exists()
    audit.rmdir()
    for _ in range(2):
        imports(shell, file_of(entry(A, V3)))
    (line,) = actions_in(audit)
    assert (line["action"], line["changes"]) == (
        "clients import",
        [f"+ vhost {V3} (15-15, pack v3)", f"+ {A}"],
    )


# ---- faults --------------------------------------------------------------------------------------

WRONG: list[tuple[str | bytes, str]] = [
    (
        file_of(entry(A, V3, allowedSenders=[B])),
        "allowedSenders is unknown; take it out if it does not decide who",
    ),
    (file_of(entry(A, V3, inhibitedUseCase=["EmsiWrapper"])), "(inhibitedUseCases?)"),
    (file_of(entry(A, V3, inhibitedUseCases=["PatientWrapper"])), "unknown class PatientWrapper"),
    (file_of(entry(A, V3, "15-moon_v1.0")), "'15-moon_v1.0' is of no known perimeter"),
    (file_of(entry(A, "15-15_v2.2")), "'15-15_v2.2' has no line in majorModelVersionPerVhost"),
    (file_of(entry(A)), "must list at least one perimeter"),
    (file_of(entry(B, V3), {"client_id": A}), f"has no perimeter: {A}"),
    (
        file_of({"client_id": A, "perimeters": [{"name": "15-15", "versions": []}]}),
        "15-15 without a version",
    ),
    (file_of({"client_id": A, "perimeters": [{"versions": ["2.1"]}]}), "without `name`"),
    (
        file_of(
            {"client_id": A, "perimeters": [{"name": "15-15", "versions": "2.1", "only": "x"}]}
        ),
        "key only",
    ),
    (file_of(entry(A, V3, lrmPerimeterVersions=["1.5"])), "a second time, differently"),
    (file_of(entry(A, V3, useXML=True, useXml=False)), "a second time, differently"),
    (file_of(entry(A, V3, useXML="maybe")), "not true or false"),
    (file_of(entry(A, V3, editor=["X"])), "editor is not a text"),
    (file_of(entry(A, V3, annuaire={"moon": True})), "unknown perimeter moon"),
    (
        file_of(entry(A, V3, additional_permissions=["nobody"])),
        "fr.health.nobody, which is no client",
    ),
    (file_of(entry(A, V3), entry(A, V1)), f"listed twice: {A}"),
    (file_of({"editor": "X"}), "client_id is missing"),
    (file_of(entry("fr.health.a b", V3)), "no blank"),
    (file_of(entry(NEXSIS, V3)), "needs a version of 15-nexsis"),
    (file_of(vhostTargetPerHubexPartner={"fire": V3}), "not of the perimeter 15-nexsis"),
    (file_of(vhostTargetPerHubexPartner={"police": RC}), "other than fire: police"),
    (file_of(vhostTargetPerHubexPartners={"fire": RC}), "(vhostTargetPerHubexPartner?)"),
    (file_of(majorModelVersionPerVhost={V3: "v4"}), "has 'v4'"),
    (file_of(majorModelVersionPerVhost=[V3]), "not a table"),
    (
        f"clients:\n- client_id: {A}\n  useXML: true\n  useXML: false\n",
        "line 4: the key useXML is there twice",
    ),
    ("clients: [", "is not YAML"),
    ("clients: !!bool x", "is not YAML"),
    ("clients: 3", "not a list"),
    ("", "is empty"),
    ("moon: 1", "is no file of the national hub"),
    (b"fr.x;true;true;\x81\n", "is not text"),
    (b"PK\x03\x04\x14\0\6\0\x08\0\0\0!\0b\xee\x9dh", "save it as CSV in UTF-8"),
    (f"client_id;15-15;blocked\n{A};2.1;true\n", "blocked is unknown"),
    (f"client_id;15-15;15-15\n{A};2.1;1.5\n", "column 15-15 is there twice"),
    (
        f"client_id;15-15;\n{A};2.1;1.9\n{B}\n",
        "do not fit the columns client_id;15-15;: line 2, line 3",
    ),
    (f"client_id;15-15\n{A};2.1 1.5\n", "which is no version"),
    ('a;true;false;X\n"b"c;true;false;X\n', "line 2: is not CSV"),
    (f"{SUPPORTED}{GPS},EmsiWrapper\n", "line 4 is not a vhost, and one cell"),
    (f"{SUPPORTED}{GPS};MoonWrapper\n", "unknown class MoonWrapper"),
]


@pytest.mark.parametrize("text, told", WRONG, ids=[told[:24] for _, told in WRONG])
def test_clients_import_refuses_an_invalid_file_and_writes_nothing(
    shell: Shell, text: str | bytes, told: str
) -> None:
    code, out, err = run(shell, text)
    assert (code, out) == (2, []) and told in err
    assert not shell.directory.exists() and not (shell.folder / "audit.log").exists()


def test_clients_import_lists_all_errors_at_once_without_repeats(shell: Shell) -> None:
    imports(shell, WIDE)
    before = shell.directory.read_bytes()
    text = file_of(
        entry(A, V3, V1, SMUR, useXML=False, x="1"), entry("hub.b", V3, "15-gps_v9", x="1")
    )
    lines = run(shell, WIDE, text)[2].splitlines()[1:]
    parts = (f"what: {A}, hub.b", "useXML contradicts", "15-gps_v9", "are the hub's own")
    assert len(lines) == len(parts) and all(any(part in line for line in lines) for part in parts)
    assert "cannot be read (No such file" in shell("clients", "import", "missing")[2]
    assert shell.directory.read_bytes() == before


def imports_again(shell: Shell, *options: str) -> str:
    """Import the files of the last import with further options."""
    code, out, err = shell(
        "clients", "import", *sorted(file.name for file in shell.folder.glob("file?")), *options
    )
    assert (code, err) == (0, "")
    return "\n".join(out)


def test_clients_import_refuses_to_keep_a_fire_service_as_a_client_once_it_is_behind_a_hub(
    shell: Shell,
) -> None:
    sdis = "fr.fire.sdis76"
    imports(shell, file_of(entry(sdis, RC), **TO_ACTIVE))
    code, _, err = run(shell, file_of(entry(sdis, RC, isLinkedToNexsis=True), **TO_ACTIVE))
    assert code != 0 and "hubex clients remove" in err and sdis in err


def test_clients_import_warns_that_it_ignores_the_authorized_key_and_says_how_to_block(
    shell: Shell,
) -> None:
    said = imports(
        shell, file_of(entry(A, V3, authorized=False), entry(B, V3, authorized=True), entry(C, V3))
    )
    assert (
        "authorized: no public national code" in said
        and f"run `hubex clients block` for: {A}." in said
    )
    assert [each.blocked for each in content(shell).clients] == [False] * 3


def test_clients_import_offers_to_allow_vehicle_lists_and_keeps_that_choice_in_later_imports(
    shell: Shell,
) -> None:
    assert "--add-vehicles" in imports(shell, file_of(entry(A, V3), **TO_ACTIVE), SUPPORTED)
    for options in (("--add-vehicles",), ()):
        assert "will be refused" not in imports_again(shell, *options)
        assert {each.name: each.use_cases for each in content(shell).vhosts} == {
            V3: ("RS-EDA",),
            ACTIVE: ("RC-EDA", "RC-RI"),
        }


def test_the_import_summary_says_that_overdue_notices_are_off_and_how_to_turn_them_on(
    shell: Shell,
) -> None:
    summary = imports(shell, file_of(entry(A, V3), **TO_ACTIVE)).partition("Summary to sign off:")[
        2
    ]
    assert (
        "2 clients on 2 vhosts" in summary
        and "notices are off for 1 client" in summary
        and "--notices" in summary
    )
    assert "are on for 1 client" in imports_again(shell, "--notices")
    assert (client(shell, A).notices, client(shell, NEXSIS).notices) == (True, False)


def test_clients_import_warns_about_the_schema_release_of_nexsis_until_its_pack_is_chosen(
    shell: Shell,
) -> None:
    assert "release 3.4.0" in imports(shell, file_of(entry(A, V3), **TO_ACTIVE))
    for wrong, said in (
        ("nexsis", "there is no pack"),
        ("v2", "needs a pack of the generation v3"),
    ):
        assert said in shell("clients", "import", "file0", "--nexsis-pack", wrong)[2]
    shutil.copytree(shipped_packs() / "v3", shell.folder / "packs" / "nexsis")
    assert "release 3.4.0" not in imports_again(shell, "--nexsis-pack", "nexsis")
    assert {each.name: each.pack for each in content(shell).vhosts} == {V3: "v3", ACTIVE: "nexsis"}


@pytest.mark.parametrize(
    ("home", "warning"), ((ACTIVE, "such as VECTEUR_SANTE, is left out"), (RC, "must use the"))
)
def test_clients_import_names_the_ambulance_services_that_the_nexsis_pack_option_affects(
    shell: Shell, home: str, warning: str
) -> None:
    shutil.copytree(shipped_packs() / "v3", shell.folder / "packs" / "nexsis")
    assert warning not in imports(
        shell, file_of(entry(A, RC), vhostTargetPerHubexPartner={"fire": home})
    )
    (line,) = (
        each
        for each in imports_again(shell, "--nexsis-pack", "nexsis").splitlines()
        if warning in each
    )
    assert line.endswith(f": {A}.")


@pytest.mark.parametrize("separator", ",\t")
def test_clients_import_reads_files_that_a_french_spreadsheet_has_saved(
    shell: Shell, separator: str
) -> None:
    clients = f"client_id;useXML;directCISU;editor;15-15\r\n{A};VRAI;FAUX;Éditeur;2.1\r\n"
    supported = f'{V3};"CreateCaseHealthWrapper,ResourcesInfoWrapper"\r\n'
    saved = (text.replace(";", separator).encode("cp1252") for text in (clients, supported))
    assert run(shell, *saved)[::2] == (0, "")
    assert (client(shell, A).editor, client(shell, A).format) == ("Éditeur", Format.XML)
    assert {"RS-EDA", "RS-RI"} <= set(content(shell).vhosts[0].use_cases)


def test_the_nexsis_pack_option_fails_on_a_file_without_nexsis_and_quotes_the_line_to_add(
    shell: Shell,
) -> None:
    text = file_of(entry(A, V3), entry("fr.fire.sdis01", ACTIVE))
    (shell.folder / "file0").write_text(text)
    command = ("clients", "import", "file0", "--nexsis-pack", "v3")
    code, _, err = shell(*command)
    assert code != 0
    line = " ".join(err.split("`")[1].split())
    (shell.folder / "file0").write_text(f"{text}{line}\n")
    assert shell(*command)[0] == 0 and client(shell, NEXSIS).speaks_for


def test_an_import_of_a_client_with_a_capital_in_its_force_is_refused(shell: Shell) -> None:
    code, _, err = run(shell, file_of(entry("fr.Health.samu020", V3)))
    assert code == 2 and "fr.Health.samu020" in err and "capital" in err
    assert not shell.directory.exists()


@pytest.mark.parametrize("titles", ["phone;email", "Téléphone;E-mail", "TELEPHONE;Courriel"])
def test_contacts_are_imported_and_an_empty_cell_keeps_them(shell: Shell, titles: str) -> None:
    header = f"client_id;15-15;{titles}\n"
    imports(shell, f"{header}{A};2.1;02\N{NO-BREAK SPACE}35 00 00 15; si@samu76.example \n")
    imports(shell, f"{header}{A};2.1;;\n")
    found = client(shell, A)
    assert (found.phone, found.email) == ("02 35 00 00 15", "si@samu76.example")


@pytest.mark.parametrize(
    ("cells", "said"),
    [
        ("235000015;", "dropped its 0"),
        ("3,3235E+10;", "taken it for a number"),
        ("=2+2;", "not a telephone number"),
        (";a@b.example, c@d.example", "not one email address"),
    ],
)
def test_a_spoilt_contact_is_named_and_nothing_is_written(
    shell: Shell, cells: str, said: str
) -> None:
    code, out, err = run(shell, f"client_id;15-15;phone;email\n{A};2.1;{cells}\n")
    assert code == 2 and said in "".join(out) + err and not shell.directory.exists()
