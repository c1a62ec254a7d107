"""A pack on trial, from the directory to the report, on a real hub with a watch."""

import json
import shutil

from router.core.directory.clients import Client, Format
from tests.support.messages import encoded, inner
from tests.support.trial import NEXT, write_next_release
from tests.support.waiting import wait_until
from tests.support.watch import Watch, health_of

OLD, READY, IN_XML, SILENT = (f"fr.health.{name}" for name in ("old", "ready", "xml", "silent"))
CLIENTS = (Client(OLD), Client(READY), Client(IN_XML, format=Format.XML), Client(SILENT))


def test_a_trial_reports_what_it_would_refuse_and_a_missing_pack_stops_nothing(make_hub):
    hub = make_hub(CLIENTS, workers={"count": 1})
    old, ready, in_xml = map(hub.party, (OLD, READY, IN_XML))
    pack = write_next_release(hub.bench.config.packs.folder)
    file = hub.folder / "clients.toml"
    file.write_text(file.read_text().replace('pack = "v3"', f'pack = "v3"\ntrial_pack = "{NEXT}"'))
    hub.apply()

    def report():
        done = hub.hubex("report", "errors", "--trial", "--json", "--config", str(hub.config))
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def counts():
        names = "checked", "refused", "unchecked"
        return {row["client"]: tuple(row[name] for name in names) for row in report()["checked"]}

    with Watch(hub) as watch:
        hub.start()
        watch.start()
        ready.receives(old.send(old.message(ready)))
        case = ready.message(old)
        del inner(case)["createCase"]["freetext"]
        old.receives(ready.send(case))
        answer = hub.pack.xml.write_message(encoded(in_xml.message(old, "Ack")))
        in_xml.send(answer, key=in_xml.key("ack"), content_type="application/xml")
        old.take("ack")

        expected = {OLD: (1, 1, 0), READY: (1, 0, 0), IN_XML: (1, 1, 0), SILENT: (0, 0, 0)}
        wait_until("the watch has counted", lambda: counts() == expected)
        assert {(row["client"], row["field"], row["rule"]) for row in report()["rows"]} == {
            (OLD, "freetext", "unknown"),
            (IN_XML, "", "namespace"),
        }
        assert health_of(hub, "directory") == "UP"

        hub.stop()
        shutil.rmtree(pack)
        hub.start()
        ready.receives(old.send(old.message(ready)))
        assert f"its trial of {NEXT} checks nothing" in health_of(hub, "directory")
        wait_until("the watch has counted", lambda: counts()[OLD] == (1, 1, 1))
    hub.nothing_waits()
