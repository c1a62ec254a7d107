"""The catalogue of all metrics. /metrics and the table in the documentation are made from it.

An alert, a dashboard, a runbook or the bench must use each metric.

A metric's name includes its unit. Label values come from the code, the configuration, the directory
or the packs, so no input can create a series. The number of series therefore needs no limit; a
limit would hide series from the alerts. The only label that comes from a message is `party`, and
`router.core.limits.parties` bounds its values.
"""

from enum import StrEnum
from typing import Final, Literal

from msgspec import Struct


class MetricType(StrEnum):
    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


class Home(StrEnum):
    """The process that exports a metric. The values of all workers are merged into one."""

    WORKER = "worker"
    SUPERVISOR = "supervisor"
    WATCH = "watch"


class Metric(Struct, frozen=True):
    """A metric's definition. `merge` says how the gauges of all workers become one value."""

    name: str
    kind: MetricType
    labels: tuple[str, ...]
    meaning: str
    home: Home = Home.WORKER
    merge: Literal["sum", "max"] = "sum"


LATENCY_BOUNDS_SECONDS: Final = (
    0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0, 60.0,
)  # fmt: skip
"""Upper bounds of the buckets of every latency histogram."""

_C = MetricType.COUNTER
_G = MetricType.GAUGE
_H = MetricType.HISTOGRAM
_SUPERVISOR = Home.SUPERVISOR
_WATCH = Home.WATCH

METRICS: Final = (
    # Inputs: each delivery counts once as received, and once for its outcome.
    Metric(
        "hubex_messages_received_total",
        _C,
        ("vhost",),
        "Deliveries taken, a retried one each time anew",
    ),
    Metric("hubex_messages_forwarded_total", _C, ("vhost",), "Messages confirmed into an inbox"),
    Metric(
        "hubex_messages_refused_total",
        _C,
        ("vhost", "code"),
        "Messages refused, by their error code",
    ),
    Metric("hubex_messages_retried_total", _C, ("vhost", "rung"), "Inputs put into a retry queue"),
    Metric("hubex_messages_parked_total", _C, ("vhost", "reason"), "Inputs parked"),
    Metric(
        "hubex_messages_discarded_total",
        _C,
        ("vhost", "reason"),
        "Inputs settled without an output",
    ),
    Metric("hubex_possible_duplicates_total", _C, ("vhost",), "Outputs marked possible duplicate"),
    Metric(
        "hubex_messages_converted_total",
        _C,
        ("vhost", "to"),
        "Messages forwarded in another format (json, xml) or in other models (v1 15-15 > v3 15-18)",
    ),
    Metric(
        "hubex_nomenclature_warnings_total",
        _C,
        ("vhost", "field", "list"),
        "Codes outside their nomenclature in forwarded messages, which are no fault",
    ),
    # By sender, use case and queue. The labels come from the directory, the pack and the broker.
    Metric(
        "hubex_unreported_total",
        _C,
        ("vhost", "sender", "party", "recipient"),
        "Error reports and overdue notices that were logged, because the client `sender` could not "
        "get them. `recipient` is set if that client has not taken the message. Reports about "
        "positions, acknowledgements and declined messages do not count",
    ),
    Metric(
        "hubex_sender_messages_total",
        _C,
        ("vhost", "sender", "party", "editor", "traffic", "outcome"),
        "Inputs settled, by the client whose key they came with, the sender behind it if it is a "
        "partner hub (`party`), their kind (case, status, position, answer, or harmless for "
        "exercises and requests for positions) and what became of "
        "them (forwarded, refused,"
        " declined, over_quota, no_conversion, dead_letter, retried, parked, discarded, expired)",
    ),
    Metric(
        "hubex_vendor_refusals_total",
        _C,
        ("editor", "code"),
        "Refusals, by the vendor of the sender's software and the error code. A message that ends "
        "in its recipient's inbox is not counted, nor one that the hub cannot convert",
    ),
    Metric(
        "hubex_sender_bytes_total",
        _C,
        ("vhost", "sender"),
        "Bodies taken from a client's dispatch queue, without valid answers (acknowledgements "
        "and error reports) of up to 64 KiB",
    ),
    Metric(
        "hubex_quota_used_ratio",
        _G,
        ("vhost", "sender", "party", "queue"),
        "How much of its quota a sender uses in an inbox, in a retry queue or in parking; "
        "refusals begin at 1",
        merge="max",
    ),
    Metric(
        "hubex_flooding",
        _G,
        ("vhost", "sender", "party", "queue"),
        "1 while a sender floods an inbox at the priority of cases, "
        "and for up to two minutes afterwards",
        merge="max",
    ),
    Metric(
        "hubex_use_case_messages_total",
        _C,
        ("vhost", "use_case", "outcome"),
        "Inputs settled, by use case and what became of them",
    ),
    Metric(
        "hubex_muted",
        _G,
        ("sender", "name"),
        "1 for each login and inbox (`name`) of a test client or a blocked one: "
        "no alert pages for it",
        merge="max",
    ),
    Metric(
        "hubex_dead_letters_total",
        _C,
        ("vhost", "queue"),
        "Messages that expired in an inbox, or that its client or an operator rejected",
    ),
    # Outputs.
    Metric(
        "hubex_publishes_total",
        _C,
        ("vhost", "kind", "outcome"),
        "Publishes by what they were (forward, report, notice, relay, record, retry, park) and what"
        " became of them (confirmed, returned, nacked, silent, failed)",
    ),
    Metric(
        "hubex_delivery_seconds",
        _H,
        ("vhost",),
        "From the delivery to the last confirm of its outputs",
    ),
    Metric("hubex_confirm_seconds", _H, ("vhost",), "From a publish to its confirm"),
    # Work in progress, and the assignment of queues to workers.
    Metric("hubex_unsettled_inputs", _G, ("vhost",), "Deliveries taken and not yet settled"),
    Metric("hubex_unconfirmed_outputs", _G, ("vhost",), "Publishes not yet confirmed"),
    Metric(
        "hubex_undecided_bytes", _G, ("vhost",), "Bytes read from the broker and not yet decided"
    ),
    Metric(
        "hubex_held_messages",
        _G,
        ("vhost",),
        "Messages that wait in their queues: in strict order, of unknown clients, "
        "or taken by none other",
    ),
    Metric(
        "hubex_stalled_queues",
        _G,
        ("vhost",),
        "Queues in which all messages up to the prefetch are held, "
        "except those of test clients and blocked ones",
    ),
    Metric("hubex_suspect_inboxes", _G, ("vhost",), "Inboxes whose confirms failed to come"),
    Metric(
        "hubex_queues_owned", _G, ("vhost",), "Queues that a worker owns, stand-bys not counted"
    ),
    Metric("hubex_hand_overs_total", _C, ("vhost",), "Queues handed over, drained, to their owner"),
    Metric(
        "hubex_queue_subscribers",
        _G,
        ("vhost", "queue"),
        "Workers subscribed to a queue, stand-bys included",
    ),
    # Connections.
    Metric(
        "hubex_connections",
        _G,
        ("vhost", "role", "state"),
        "Connections by role (consume, publish) and state (open, blocked, down)",
    ),
    Metric(
        "hubex_broker_failures_total",
        _C,
        ("vhost", "failure"),
        "What broke between the hub and the broker (blocked, consumer_cancelled, channel_closed, "
        "undeliverable, deliveries_stopped, connection_lost, heartbeat_missed, silent, "
        "not_stored), once for each session or queue that it hit",
    ),
    # The events for `hubex watch` (hub.events).
    Metric("hubex_events_published_total", _C, (), "Events that the broker stored for the watch"),
    Metric(
        "hubex_events_dropped_total",
        _C,
        (),
        "Events that a worker dropped because the broker did not take them",
    ),
    # The workers themselves.
    Metric("hubex_loop_lag_seconds", _G, (), "Lateness of the latest event loop", merge="max"),
    Metric("hubex_log_lines_lost_total", _C, (), "Log lines that a worker could not write"),
    Metric(
        "hubex_log_written_seconds",
        _G,
        (),
        "When a worker last wrote a log line, seconds since 1970",
        merge="max",
    ),
    Metric(
        "hubex_health",
        _G,
        ("kind", "name"),
        "Each part of `hubex health`: 0 UP, 1 DEGRADED, 2 DOWN",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_health_reason_info",
        _G,
        ("kind", "name", "why"),
        "1 for each part that is not UP, labelled with its reason",
        _SUPERVISOR,
    ),
    Metric("hubex_workers_wanted", _G, (), "Workers configured", _SUPERVISOR),
    Metric("hubex_workers_live", _G, (), "Workers running whose event loop beats", _SUPERVISOR),
    Metric("hubex_workers_ready", _G, (), "Workers that report ready", _SUPERVISOR),
    Metric(
        "hubex_worker_restarts_total",
        _C,
        ("worker", "cause"),
        "Restarts by cause (exit, signal, hang)",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_heartbeat_age_seconds", _G, ("worker",), "Time since the last heartbeat", _SUPERVISOR
    ),
    Metric(
        "hubex_resident_bytes", _G, ("process",), "Resident memory of each process", _SUPERVISOR
    ),
    Metric(
        "hubex_cpu_seconds_total",
        _C,
        ("process",),
        "User and system time of each process",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_certificate_expires_seconds",
        _G,
        ("use", "name"),
        "When a certificate ends, seconds since 1970: of a user (client), a node (server, "
        "cluster), a link or an authority."
        " For nodes, links and the hub's own users, the first end in the chain",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_revocation_list_ends_seconds",
        _G,
        ("name",),
        "When a revocation list in force ends, on the node where it does first, seconds since 1970",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_revocation_fetch_failed",
        _G,
        ("node",),
        "1 when the last `hubex pki fetch` could not renew one of a node's lists, else 0",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_guard_closed_seconds",
        _G,
        ("node", "client"),
        "When the guard last disconnected a client that held too much memory, "
        "seconds since 1970;"
        " for 5 minutes",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_stuck_dead_letters",
        _G,
        ("vhost",),
        "Dead letters that the broker cannot bring to the hub (`messages_dlx`)",
        _SUPERVISOR,
    ),
    Metric(
        "hubex_supervisor_log_lines_lost_total",
        _C,
        (),
        "Log lines the supervisor lost",
        _SUPERVISOR,
    ),
    # `hubex watch`, on its own page.
    Metric(
        "hubex_client_waiting",
        _G,
        ("client", "vhost", "reason", "phone", "test"),
        "The verdict on each client that is not served: how many messages other than positions "
        "wait for it",
        _WATCH,
    ),
    Metric(
        "hubex_watch_stuck_messages",
        _G,
        ("client", "party", "vhost", "fault", "reason", "phone", "recipients"),
        "The real messages of each outage that have not got through for over two minutes. "
        "The series without labels is always 0",
        _WATCH,
    ),
    Metric("hubex_watch_active", _G, (), "1 for the watch that sends the notices", _WATCH),
    Metric(
        "hubex_watch_behind_seconds",
        _G,
        (),
        "How far the watch is behind the events, at least",
        _WATCH,
    ),
    Metric(
        "hubex_watch_notices_total",
        _C,
        ("reason",),
        "Notices and reports of loss that it asked for",
        _WATCH,
    ),
    Metric(
        "hubex_watch_spans_lost_total",
        _C,
        (),
        "Spans that the collector of `otlp.url` did not take",
        _WATCH,
    ),
    Metric(
        "hubex_watch_unreadable_total", _C, (), "Batches of events that it could not decode", _WATCH
    ),
    Metric(
        "hubex_watch_forgotten_total",
        _C,
        (),
        "Waiting messages that it gave up for room, or did not track because their client floods",
        _WATCH,
    ),
    Metric(
        "hubex_watch_acknowledgement_seconds",
        _H,
        ("vhost",),
        "From the inbox to the acknowledgement",
        _WATCH,
    ),
)

BY_NAME: Final = {metric.name: metric for metric in METRICS}
