"""`hubex run`: runs the hub itself, a supervisor and its workers, until a signal stops it."""

import os
from pathlib import Path

import typer

from cli.parts.fail import fail
from cli.parts.settings import ConfigFile, settings_of
from router.broker.monitor import monitor_of
from router.observe.logs import EventLog
from router.observe.sink import check_target
from router.process.child import supervision_of
from router.process.machine import memory_faults
from router.process.periodic_checks import SLOW_PERIOD_SECONDS, PeriodicChecks, StuckDeadLetters
from router.process.supervisor import Supervisor
from router.process.supervisor_metrics import SupervisorMetrics, registry_of
from router.settings.config import Config, find_config
from router.settings.sections import host_and_port
from router.settings.strict import SettingsError
from router.status.broker_reader import PERIOD_SECONDS, TIMEOUT_SECONDS, BrokerReader
from router.status.http import HttpServer
from router.status.pages import router_routes
from router.status.probe import BACKGROUND_SECONDS, Probe
from router.tls.contexts import broker_tls


def register(app: typer.Typer) -> None:
    app.command(name="run")(run)


def run(config: ConfigFile = None) -> None:
    """SIGTERM stops the router after it has finished the messages in progress. A second SIGTERM
    stops it at once. SIGHUP reloads the model packs.
    """
    try:
        path = find_config(config, os.environ)
        settings = settings_of(path)
        check(settings)
        code = serve(settings, path)
    except SettingsError as error:
        fail(str(error))
    raise typer.Exit(code)


def check(settings: Config) -> None:
    """Run the quick checks of what every worker needs, before any worker is started.

    Raises SettingsError or typer.Exit.

    Model packs take longer to check, so the workers report on those.
    """
    settings.broker.secret()
    broker_tls(settings.broker)
    settings.monitor.secret()
    # `hubex health` reports it if the directory has more vhosts than fit.
    for fault in memory_faults(settings, vhosts=1):
        fail(fault)


def serve(settings: Config, path: Path | None) -> int:
    """Run the hub with checked settings, read from `path` if given, and return its exit code.

    Raises typer.Exit if the log cannot be written, the HTTP port cannot be opened, or the workers
    cannot use the settings. Raises SettingsError if a file has disappeared since the check.
    """
    host = settings.http.host
    port = settings.http.port
    target = settings.log.target
    try:
        check_target(target)
    except OSError as error:
        fail(f"log.target: cannot write {target} ({error.strerror})")
    try:
        health = HttpServer(host, port)
    except OSError as error:
        fail(f"http: cannot listen on {host_and_port(host, port)} ({error.strerror})")
    monitor = monitor_of(settings, TIMEOUT_SECONDS)
    stuck = StuckDeadLetters(monitor, lambda: supervisor.status.layout)
    log = EventLog(target)
    checks: list[PeriodicChecks] = []
    try:
        supervisor = Supervisor(supervision_of(settings), log)
        broker = BrokerReader(
            settings, monitor, supervisor.status.replica, lambda: supervisor.status.layout
        )
        checks.append(
            PeriodicChecks(
                log.event, PERIOD_SECONDS, broker.check, stuck.check, is_hurried=broker.is_starting
            )
        )
        checks.append(PeriodicChecks(log.event, SLOW_PERIOD_SECONDS, broker.certificates.check))
        for each in checks:
            each.start()
        metrics = SupervisorMetrics(
            lambda: supervisor.status,
            lambda: log.lost_lines,
            broker.certificates.expiries,
            stuck.messages,
            lambda: probe.parts(),
            lambda: broker.revocations,
            lambda: broker.disconnected,
        )
        registry = registry_of(metrics, supervisor.metrics)
        probe: Probe = Probe(settings, path, broker.parts, registry, lambda: supervisor.status)
        checks.append(PeriodicChecks(log.event, BACKGROUND_SECONDS, probe.check))
        # Not at once: the workers need the CPU for their start.
        checks[-1].start(BACKGROUND_SECONDS)
        health.serve(router_routes(registry, lambda: supervisor.status, probe.report))
        code = supervisor.run()
    finally:
        for each in checks:
            each.stop()
        health.stop()
        log.close()
    if supervisor.refused:
        fail(supervisor.refused)
    return code
