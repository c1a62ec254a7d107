"""Model packs in a running hub: each vhost by its own, replaced under load, refused whole when
broken."""

import json
import re
import shutil
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.settings.pack_folders import shipped_packs
from tests.support.bench_load import is_in_order
from tests.support.hub import A2, A, B, Hub, removed_afterwards, wait_until
from tests.support.load import Load
from tests.support.messages import Body, inner, to_the_second
from tests.support.perimeter import with_new_model

SENDERS = ("fr.health.samu001", "fr.health.samu002")
RECIPIENT = "fr.health.samu003"


def hub_of(cluster: LocalCluster, folder: Path, *ids: str, **options: Any) -> Hub:
    """Return a hub with one worker, so that no hand-over of a queue flags a message."""
    clients = [Client(each, format=Format.XML) if each == B else Client(each) for each in ids]
    return Hub(cluster, folder, clients, workers={"count": 1}, **options)


def edited(file: Path, change: Callable[[Any], None]) -> None:
    value = json.loads(file.read_text("utf-8"))
    change(value)
    file.write_text(json.dumps(value), "utf-8")


def with_new_field(body: Body) -> Body:
    inner(body)["createCase"]["fieldOfTheNextRelease"] = "x"
    return body


def test_model_packs_are_replaced_under_load_and_a_broken_set_is_rejected(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    folder = tmp_path / "packs" / "next"
    shutil.copytree(shipped_packs() / "v3", folder)
    edited(folder / "manifest.json", lambda manifest: manifest.update(pack="next"))
    with (
        hub_of(cluster, tmp_path, A, A2, RECIPIENT, *SENDERS, vhost="packs", pack="next") as hub,
        removed_afterwards(hub),
    ):
        hub.bench.apply()
        hub.start()
        a, b = hub.party(A), hub.party(A2)
        with Load(
            [hub.party(sender) for sender in SENDERS], hub.party(RECIPIENT), pause_seconds=0.2
        ) as load:
            wait_until("load", lambda: load.confirmed >= 50)
            early = with_new_field(a.message(b))
            a.send(early)
            a.reported(300, early["distributionID"], "fieldOfTheNextRelease")

            def release(schema: Any) -> None:
                schema["properties"]["fieldOfTheNextRelease"] = {"type": "string"}

            edited(folder / "RC-EDA.schema.json", release)
            hub.signal(signal.SIGHUP)
            hub.wait_event("notice", name="pack_differs")
            hub.apply()
            # The worker logs it at its start, after the signal, for the new version, and after it
            # has read that version's pack.
            wait_until(
                "it is what was applied",
                lambda: len(hub.events("notice", name="directory_used")) == 4,
            )
            assert len(hub.events("notice", name="pack_differs")) == 1
            b.receives(a.send(with_new_field(a.message(b))))

            (folder / "RC-REF.schema.json").write_text("{")
            edited(
                folder / "RC-EDA.schema.json",
                lambda schema: schema["properties"]["caseId"].update(multipleOf=1),
            )
            hub.signal(signal.SIGHUP)
            line = hub.wait_event("notice", name="directory_refused")
            assert "RC-REF.schema.json" in line["text"] and "multipleOf" in line["text"], line
            b.receives(a.send(with_new_field(a.message(b))))
            before = load.confirmed
            wait_until("more load", lambda: load.confirmed >= before + 50)
        verdict = load.verdict()
        assert verdict.ok and is_in_order(verdict), verdict
        assert (verdict.delivered, verdict.reported, verdict.marked_duplicates) == (
            load.confirmed,
            0,
            0,
        ), verdict
        assert hub.get("/readyz")[0] == 200 and hub.events("received", redelivered=True) == []
        assert hub.stop() == 0
        assert hub.waiting() == {}


@pytest.mark.parametrize("pack", ["v1", "v2"])
def test_an_older_model_pack_reads_and_writes_xml_in_its_own_namespace(
    cluster: LocalCluster, tmp_path: Path, pack: str
) -> None:
    with (
        hub_of(cluster, tmp_path, A, B, vhost=f"packs-{pack}", pack=pack) as hub,
        removed_afterwards(hub),
    ):
        hub.bench.apply()
        hub.start()
        a, b = hub.party(A), hub.party(B)
        body = a.message(b)
        a.send(body)
        arrived = b.take("message").body
        assert b'<message xmlns="urn:emergency:cisu:2.0">' in arrived
        assert b'<createCase xmlns="urn:emergency:cisu:2.0:createCase">' in arrived
        back = b.message(a)
        b.send(
            hub.pack.xml.write_message(json.dumps(back).encode()), content_type="application/xml"
        )
        assert json.loads(a.take("message").body) == to_the_second(back)
        newer = a.message(b, "Ack")  # its `step` is of v3
        a.send(newer)
        a.reported(300, newer["distributionID"], "reference.step")
        assert hub.stop() == 0


def test_a_message_with_a_code_outside_its_code_list_is_delivered_with_a_logged_warning(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with hub_of(cluster, tmp_path, A, A2, vhost="packs-codes") as hub, removed_afterwards(hub):
        hub.bench.apply()
        hub.start()
        a, b = hub.party(A), hub.party(A2)
        body = a.message(b)
        inner(body)["createCase"]["qualification"]["whatsHappen"]["code"] = "C99.99.99"
        b.receives(a.send(body))
        b.receives(a.send(a.message(b)))
        wait_until("both lines", lambda: len(hub.events("forwarded")) == 2)
        assert [line.get("warnings") for line in hub.events("forwarded")] == [1, None]
        wanted = ["createCase.qualification.whatsHappen.code HubSante.fait 1.0"]
        wait_until("the count", lambda: counted(hub) == wanted)
        assert hub.stop() == 0


def counted(hub: Hub) -> list[str]:
    """The warnings that the metrics tell: field, list and number."""
    line = re.compile(
        r'hubex_nomenclature_warnings_total\{field="(.*?)",list="(.*?)",vhost="packs-codes"\} '
        r"([0-9.]+)"
    )
    return [" ".join(found) for found in line.findall(hub.get("/metrics")[1])]


@pytest.mark.parametrize("may_leave_health", ([], ["RC-XY"]), ids=("kept", "let out"))
def test_topology_apply_warns_of_a_new_model_on_a_shared_vhost_unless_it_may_leave_the_health_force(
    cluster: LocalCluster, tmp_path: Path, may_leave_health: list[str]
) -> None:
    with_new_model(tmp_path / "packs", may_leave_health)
    shared = {"name": "packs-shared", "pack": "next", "perimeter": "15-18"}
    with (
        Hub(cluster, tmp_path, (), vhost="packs-next", other_vhosts=[shared]) as hub,
        removed_afterwards(hub),
    ):
        said = " ".join(hub.apply().split())
    assert ("packs-shared carries RC-XY, which the hub refuses" in said) == (not may_leave_health)
