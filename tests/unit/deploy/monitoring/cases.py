"""One story for each alert: series in promtool's notation, a sample a minute, and three moments of
it: before the alert, while it fires (once: series that stand beside must not), and after it has
resolved.
"""

from typing import Final, NamedTuple


class Case(NamedTuple):
    """`series`: series -> values. The moments are minutes since the story's start; None where there
    is no such one. promtool evaluates groups in any order, so a moment keeps an evaluation's
    distance from the change before it. `labels` selects one of several rules of the same name.
    """

    alert: str
    series: dict[str, str]
    quiet: int | None
    fires: int
    resolved: int | None
    labels: str = ""


HUB: Final = 'job="hubex",instance="hub-1:9419"'
OTHER_HUB: Final = HUB.replace("hub-1", "hub-2")
VHOST: Final = f'{HUB},vhost="15-18"'
INBOX: Final = 'instance="node-1:15692",vhost="15-18",queue="fr.health.essai.in.message"'
SHARD: Final = 'instance="node-1:15692",vhost="15-18",queue="dispatch.fr.health.essai"'
PARKED: Final = 'instance="node-1:15692",vhost="15-18",queue="hub.parked"'
READY: Final = "rabbitmq_detailed_queue_messages_ready"
MESSAGES_IN: Final = "rabbitmq_detailed_queue_messages"
INBOX_ONLY: Final = 'queue="fr.health.essai.in.message"'
CONSUMERS: Final = "rabbitmq_detailed_queue_consumers"
SENT: Final = "hubex_sender_messages_total"
QUOTA: Final = "hubex_quota_used_ratio"
WATCH: Final = 'job="hubex-watch",instance="hub-1:9439"'
NODE: Final = 'job="rabbitmq",instance="node-1:15692"'
GIB: Final = 1 << 30
DAY_MINUTES: Final = 1440


def once(alert: str, counter: str, by: int = 1) -> Case:
    """A counter that is at 0, grows a single time after ten minutes, and is forgotten half an hour
    later."""
    return Case(alert, {counter: f"0x10 {by}x40"}, 9, 12, 40)


def level(alert: str, gauge: str, good: float, bad: float, minutes: int = 20) -> Case:
    """A gauge that is bad from the tenth minute on, for as long as `minutes`."""
    return Case(
        alert,
        {gauge: f"{good}x9 {bad}x{minutes - 1} {good}x60"},
        9,
        10 + minutes - 1,
        10 + minutes + 9,
    )


def latency(alert: str, histogram: str) -> Case:
    """A hundred a minute under 10 ms; from the tenth minute on, for twenty, all of them take
    seconds."""
    return Case(
        alert,
        {
            f'{histogram}_bucket{{{VHOST},le="0.01"}}': "0+100x10 1000x20 1000+100x30",
            f'{histogram}_bucket{{{VHOST},le="5.0"}}': "0+100x61",
            f'{histogram}_bucket{{{VHOST},le="+Inf"}}': "0+100x61",
        },
        9,
        28,
        50,
    )


ROUTER: Final = (
    level("HubDown", f"hubex_workers_ready{{{HUB}}}", 2, 0),
    Case(
        "HubDown",
        {f"hubex_workers_ready{{{HUB}}}": "2x9 _x19 2x60", f"up{{{NODE}}}": "1x90"},
        9,
        28,
        38,
    ),
    level("HubRouterDown", f"up{{{HUB}}}", 1, 0),
    # Beside it a part that is UP, and one that is bad for a moment.
    Case(
        "HubUnhealthy",
        {
            f'hubex_health{{{HUB},kind="broker node",name="a"}}': "0x9 2x19 0x30",
            f'hubex_health{{{OTHER_HUB},kind="broker node",name="a"}}': "0x9 1x19 0x30",
            f'hubex_health{{{HUB},kind="broker node",name="b"}}': "0x60",
            f'hubex_health{{{HUB},kind="queues",name="15-18"}}': "0x7 1x1 0x50",
        },
        9, 12, 31,
    ),
    # After a single lost line, health calls the log DEGRADED for five minutes.
    Case("HubUnhealthy", {f'hubex_health{{{HUB},kind="log",name="a"}}': "0x9 1x4 0x30"}, 9, 13, 17),
    once("HubWorkerRestarts", f'hubex_worker_restarts_total{{{HUB},worker="0",cause="exit"}}', 5),
    level("HubEventLoopLate", f"hubex_loop_lag_seconds{{{HUB}}}", 0.01, 3),
)  # fmt: skip

MESSAGES: Final = (
    level("HubMessageParked", f"{READY}{{{PARKED}}}", 0, 1),
    # A sender that has had parked messages before, and one whose series begins with all of them.
    *(
        Case(
            "HubParkedGrows",
            {
                f"{READY}{{{PARKED}}}": depth,
                f'{SENT}{{{VHOST},sender="a",traffic="case",outcome="parked"}}': count,
            },
            39,
            60,
            125,
        )
        for depth, count in (
            ("2x40 2+2x30 62x60", "2x40 2+2x30 62x60"),
            ("0x40 60x90", "_x41 60x90"),
        )
    ),
    once("HubPoison", f'hubex_messages_parked_total{{{VHOST},reason="poison"}}'),
    once("HubUnknownKey", f'hubex_messages_parked_total{{{VHOST},reason="unknown_key"}}'),
    Case(
        "HubRetryLadder",
        {f'hubex_messages_retried_total{{{VHOST},rung="hub.retry.1s"}}': "0x10 1+1x10 11x30"},
        10,
        20,
        35,
    ),
    once("HubDeadLetters", f"hubex_dead_letters_total{{{VHOST},{INBOX_ONLY}}}"),
    once("HubReportsUndeliverable", f'hubex_unreported_total{{{VHOST},sender="fr.health.fire"}}'),
    # A series that begins with its first event.
    Case(
        "HubReportsUndeliverable",
        {f'hubex_unreported_total{{{VHOST},sender="a"}}': "_x10 1x40"},
        9,
        10,
        25,
    ),
    # The same series again, with the same value, after the router has restarted.
    Case(
        "HubReportsUndeliverable",
        {
            f'hubex_unreported_total{{{VHOST},sender="a"}}': "1x2 stale _x25 1x40",
            f"hubex_workers_ready{{{HUB}}}": "1x80",
        },
        28,
        29,
        45,
    ),
    # HubClientFloods needs four samples a minute: see test_floods.py.
    level("HubClientOverQuota", f'{QUOTA}{{{VHOST},sender="a",{INBOX_ONLY}}}', 0.49, 0.5),
    Case(
        "HubRefusals",
        {
            f"hubex_messages_received_total{{{VHOST}}}": "0+10x80",
            f'hubex_messages_refused_total{{{VHOST},code="300"}}': "0x20 0+5x20 100x40",
            # Long before, a recipient that does not read: no fault of what is sent.
            f'hubex_messages_refused_total{{{VHOST},code="500"}}': "0+5x80",
        },
        19,
        39,
        60,
    ),
    # Beside it one that is refused now and then, and one to whose recipient nobody listens.
    Case(
        "HubRefusals",
        {
            f'{SENT}{{{VHOST},sender="a",editor="x",outcome="forwarded"}}': "0+10x20 200x60",
            f'{SENT}{{{VHOST},sender="a",editor="x",outcome="refused"}}': "0x20 0+5x20 100x40",
            f'{SENT}{{{VHOST},sender="b",editor="x",outcome="forwarded"}}': "0+10x80",
            f'{SENT}{{{VHOST},sender="b",editor="x",outcome="refused"}}': "0+1x80",
            f'{SENT}{{{VHOST},sender="c",editor="x",outcome="forwarded"}}': "0+1x80",
            f'{SENT}{{{VHOST},sender="c",editor="x",outcome="refused"}}': "0x80",
            f'{SENT}{{{VHOST},sender="c",editor="x",outcome="dead_letter"}}': "0+5x80",
        },
        19,
        42,
        62,
    ),
    # One sender causes the refusals of the whole vhost: there is one alert, which names it.
    *(
        Case(
            "HubRefusals",
            {
                f"hubex_messages_received_total{{{VHOST}}}": "0+10x80",
                f'hubex_messages_refused_total{{{VHOST},code="300"}}': "0x20 0+5x20 100x40",
                f'{SENT}{{{VHOST},sender="a",outcome="refused"}}': "0x20 0+5x20 100x40",
            },
            19,
            39,
            62,
            labels,
        )
        for labels in ("", 'sender="a"')
    ),
    latency("HubDeliverySlow", "hubex_delivery_seconds"),
    # The story begins at midnight of a Thursday (the epoch): nothing at night is nothing to tell.
    Case(
        "HubNoTraffic", {f"hubex_messages_received_total{{{VHOST}}}": "5x510 6+1x60"}, 420, 500, 530
    ),
)


def returned(kind: str) -> str:
    return f'hubex_publishes_total{{{VHOST},kind="{kind}",outcome="returned"}}'


QUEUES: Final = (
    level("HubShardWithoutConsumer", f"{CONSUMERS}{{{SHARD}}}", 1, 0),
    level("HubShardBacklog", f"{READY}{{{SHARD}}}", 3, 4000),
    level("HubShardStalled", f"hubex_stalled_queues{{{VHOST}}}", 0, 1),
    level("HubSuspectInboxes", f"hubex_suspect_inboxes{{{VHOST}}}", 0, 1),
    once("HubInboxMissing", returned("forward")),
    once("HubInboxMissing", returned("relay")),
    # The router counts the message before its first scrape, or while no scrape succeeds.
    Case("HubInboxMissing", {returned("forward"): "_x10 1x40"}, 9, 10, 26),
    Case("HubInboxMissing", {returned("forward"): "0x9 _x30 1x40"}, 39, 40, 56),
    # The router ends just after the message.
    Case("HubInboxMissing", {returned("forward"): "0x9 1 stale"}, 9, 13, 26),
    # The router restarts between two scrapes, and reaches its earlier count again.
    Case(
        "HubInboxMissing",
        {
            returned("forward"): "1x70",
            f'hubex_cpu_seconds_total{{{HUB},process="supervisor"}}': "1+1x29 1+1x40",
        },
        29, 30, 46,
    ),
    # An old count does not page again after a gap in the scrapes, or when a worker restarts.
    Case(
        "HubInboxMissing",
        {
            returned("forward"): "0x9 1x19 stale _x89 1x20",
            f'hubex_cpu_seconds_total{{{HUB},process="worker0"}}': "1+1x120 1+1x20",
        },
        9, 12, 123,
    ),
    once("HubPublishesSilent", f'hubex_publishes_total{{{VHOST},kind="forward",outcome="silent"}}'),
    latency("HubConfirmsSlow", "hubex_confirm_seconds"),
)  # fmt: skip

BROKER: Final = (
    level("BrokerDown", f"up{{{NODE}}}", 1, 0),
    Case("BrokerDown", {f"up{{{NODE}}}": "1x9 _x19 1x60", f"up{{{HUB}}}": "1x90"}, 9, 28, 38),
    Case("PrometheusBlind", {f"up{{{NODE}}}": "0x9 stale _x18 0x60"}, 10, 11, 30),
    Case(
        "BrokerDiskLow",
        {
            f"rabbitmq_disk_space_available_bytes{{{NODE}}}": (
                f"{90 * GIB}x9 {3 * GIB}x14 {90 * GIB}x30"
            ),
            f"rabbitmq_disk_space_available_limit_bytes{{{NODE}}}": f"{2 * GIB}x60",
        },
        9,
        22,
        26,
    ),
    Case(
        "BrokerDiskLow",
        {
            f"rabbitmq_disk_space_available_bytes{{{NODE}}}": (
                f"{90 * GIB}x30 {90 * GIB}-{GIB // 10}x150 {90 * GIB}x400"
            ),
            f"rabbitmq_disk_space_available_limit_bytes{{{NODE}}}": f"{2 * GIB}x600",
        },
        29,
        180,
        560,
    ),
    Case(
        "BrokerFileDescriptors",
        {
            f"rabbitmq_process_open_fds{{{NODE}}}": "100x9 900x14 100x30",
            f"rabbitmq_process_max_fds{{{NODE}}}": "1024x60",
        },
        9,
        22,
        26,
    ),
    level("BrokerDeadLettersStuck", f"hubex_stuck_dead_letters{{{VHOST}}}", 0, 4),
    # For as long as they are stuck, not for as long as they are new.
    level("BrokerDeadLettersStuck", f"hubex_stuck_dead_letters{{{VHOST}}}", 0, 4, minutes=180),
    Case(
        "HubClientHeldMemory",
        {f'hubex_guard_closed_seconds{{{HUB},node="rabbit@a",client="a"}}': "_x10 600x4 stale"},
        9,
        12,
        20,
    ),
    once(
        "BrokerMessagesDropped",
        f'rabbitmq_global_messages_unroutable_dropped_total{{{NODE},protocol="amqp091"}}',
    ),
)

DAY_SECONDS: Final = 86_400
OWN: Final = f'hubex_certificate_expires_seconds{{{HUB},use="client",name="hubex-router"}}'
LIST: Final = f'hubex_revocation_list_ends_seconds{{{HUB},name="CA 1"}}'
NODES: Final = f'hubex_certificate_expires_seconds{{{HUB},use="server",name="mq1"}}'


def ending(alert: str, labels: str, days: int, series: str = OWN) -> Case:
    """The story begins in 1970: a certificate or list that comes within so many days of its end at
    the tenth minute, and is renewed half an hour later. Beside it one of a year.
    """
    soon, renewed = days * DAY_SECONDS + 600, 365 * DAY_SECONDS
    return Case(
        alert, {series: f"{soon}x39 {renewed}x30", NODES: f"{renewed}x70"}, 9, 30, 50, labels
    )


FOR_PARTNERS: Final = 'severity="warning",team="partners"'
FOR_THE_HUB: Final = 'severity="warning",team="hub"'
FOR_THE_PAGER: Final = 'severity="critical"'

CERTIFICATES: Final = (
    ending("HubCertificateEnds", FOR_PARTNERS, 30),
    ending("HubCertificateEnds", FOR_THE_HUB, 7),
    ending("HubCertificateEnds", FOR_THE_PAGER, 1),
    ending("HubRevocationListDay", FOR_THE_HUB, 3, LIST),
    ending("HubRevocationListDay", FOR_THE_PAGER, 1, LIST),
    level(
        "HubRevocationFetchFails",
        f'hubex_revocation_fetch_failed{{{HUB},node="a"}}',
        0,
        1,
        minutes=120,
    ),
    # Taken over by the next: one that has a week left is no month's any more.
    Case("HubCertificateEnds", {OWN: f"{7 * DAY_SECONDS + 1800}x90"}, 2, 20, 40, FOR_PARTNERS),
    # One that has ended long ago.
    Case(
        "HubCertificateEnds",
        {OWN: f"{365 * DAY_SECONDS}x9 1x20 {365 * DAY_SECONDS}x30"},
        9,
        20,
        40,
        FOR_THE_PAGER,
    ),
)

MONITORING: Final = (
    Case("Watchdog", {}, None, 5, None),
    level("ScrapeDown", 'up{job="rabbitmq-queues",instance="node-1:15692"}', 1, 0),
    level("ScrapeDown", f"up{{{WATCH}}}", 1, 0),
    Case(
        "NotificationsFail",
        {'alertmanager_notifications_failed_total{integration="email"}': "0x10 1+1x10 11x40"},
        10,
        20,
        45,
    ),
)

BEHIND: Final = f"hubex_watch_behind_seconds{{{WATCH}}}"


def verdict(reason: str, client: str = "fr.health.essai", **labels: str) -> str:
    """Return the series of a real client's verdict, with other `labels` if they are given."""
    usual = {"instance": "hub-1:9439", "vhost": "15-18", "phone": "02 33 00 00 15", "test": "false"}
    pairs = (usual | labels | {"client": client, "reason": reason}).items()
    return "hubex_client_waiting{" + ",".join(f'{name}="{value}"' for name, value in pairs) + "}"


def stuck(reason: str, fault: str = "unread", **labels: str) -> str:
    """Return the series of an outage of a client with this status."""
    series = verdict(reason, fault=fault, **labels)
    return series.replace("hubex_client_waiting", "hubex_watch_stuck_messages")


WATCHING: Final = (
    Case("HubClientWaiting", {stuck("not_connected"): "0x9 2x19 stale", BEHIND: "0x60"}, 9, 12, 34),
    # Beside it an inbox that is read, one of a test client, and one for messages, which has its
    # verdict.
    *(
        Case(
            "HubClientNotListening",
            {
                f"{MESSAGES_IN}{{{INBOX.replace('message', kind)}}}": "0x9 2x19 0x30",
                f"{MESSAGES_IN}{{{INBOX.replace('essai.in.message', 'busy.ack')}}}": "0 1x9 " * 6,
                f"{MESSAGES_IN}{{{INBOX.replace('essai.in.message', 'trial.info')}}}": "2x60",
                f'hubex_muted{{{HUB},sender="fr.health.trial",name="fr.health.trial.info"}}': (
                    "1x60"
                ),
                f"{MESSAGES_IN}{{{INBOX}}}": "2x60",
            },
            22,
            28,
            32,
        )
        for kind in ("ack", "info")
    ),
    # Beside it one that never reads, one that reads in office hours, and a test client.
    *(
        Case(
            "HubClientNotListening",
            {
                f"{CONSUMERS}{{{INBOX.replace('.in.', naming)}}}": (
                    f"1x{DAY_MINUTES - 1} 0x179 1x600"
                ),
                verdict("not_connected"): f"_x{DAY_MINUTES} 0x179 stale",
                f"{CONSUMERS}{{{INBOX.replace('essai', 'sender')}}}": f"0x{2 * DAY_MINUTES}",
                verdict("not_connected", "fr.health.sender"): f"0x{2 * DAY_MINUTES}",
                f"{CONSUMERS}{{{INBOX.replace('essai', 'office')}}}": "0x479 1x479 0x959",
                verdict("not_connected", "fr.health.office"): "0x479 stale _x479 0x959",
                f"{CONSUMERS}{{{INBOX.replace('essai', 'trial')}}}": f"1x{DAY_MINUTES - 1} 0x600",
                verdict("not_connected", "fr.health.trial", test="true"): f"_x{DAY_MINUTES} 0x600",
            },
            DAY_MINUTES - 60,
            DAY_MINUTES + 120,
            DAY_MINUTES + 240,
        )
        for naming in (".in.", ".")
    ),
    # The watch is not reached, or far behind; beside it one that is behind throughout.
    *(
        Case(
            "HubClientsUnwatched",
            {f"up{{{HUB}}}": "1x60", BEHIND: values, BEHIND.replace("hub-1", "hub-2"): "900x60"},
            9,
            13,
            31,
        )
        for values in ("0x9 stale _x19 0x30", "0x9 900x19 0x30")
    ),
    once("HubWatchForgets", f"hubex_watch_forgotten_total{{{WATCH}}}", 40),
    once("HubWatchForgets", f"hubex_watch_unreadable_total{{{WATCH}}}"),
    once("HubWatchForgets", f"hubex_events_dropped_total{{{HUB}}}", 40),
)

CASES: Final = {
    "router": ROUTER,
    "messages": MESSAGES,
    "queues": QUEUES,
    "broker": BROKER,
    "certificates": CERTIFICATES,
    "monitoring": MONITORING,
    "watch": WATCHING,
}
"""Stem of the file in deploy/prometheus/alerts -> the stories of its alerts."""
