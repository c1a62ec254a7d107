"""A supervisor as a process of its own: `run_supervisor SUPERVISION_JSON LOG`.

Prints its HTTP port on the first line of standard output.
"""

import sys

import msgspec

from router.observe.logs import EventLog
from router.process.child import Supervision
from router.process.supervisor import Supervisor
from router.process.supervisor_metrics import SupervisorMetrics, registry_of
from router.status.health import report
from router.status.http import HttpServer
from router.status.pages import router_routes


def main() -> int:
    rules = msgspec.json.decode(sys.argv[1], type=Supervision)
    health = HttpServer("127.0.0.1", 0)
    log = EventLog(sys.argv[2])
    supervisor = Supervisor(rules, log)
    metrics = SupervisorMetrics(lambda: supervisor.status, lambda: log.lost_lines)
    health.serve(
        router_routes(
            registry_of(metrics, supervisor.metrics), lambda: supervisor.status, lambda: report([])
        )
    )
    print(health.port, flush=True)
    try:
        return supervisor.run()
    finally:
        health.stop()
        log.close()


if __name__ == "__main__":
    sys.exit(main())
