"""Tests that `topology plan` lists a small plan in full, and summarises a large plan."""

from admin.topology.operations import Bind, CreateQueue, DeleteQueue, LockOut, Operation, SetRights
from admin.topology.summary import (
    SCREEN_LINES,
    format_operations,
    listed_clients,
    operation_lines,
    total,
)
from router.broker.objects import Binding, Queue, Rights

QUEUE = Queue("q", {"x-queue-type": "quorum"})
RIGHTS = Rights("a", "", "", "")


def test_a_short_topology_plan_lists_every_operation() -> None:
    operations: list[Operation] = [CreateQueue("v", QUEUE)] * SCREEN_LINES
    assert format_operations(operations) == [str(CreateQueue("v", QUEUE))] * SCREEN_LINES
    assert total(operations[:1]) == "1 change on the broker: 1 to make, 0 to change, 0 to take away"


def test_a_topology_plan_prints_the_line_feed_of_a_key_as_an_escape() -> None:
    bind = Bind("v", Binding("e", "q", "key\n"))
    assert format_operations([bind]) == [r"+ [v] binding e -> q by key\n"]


def test_a_long_topology_plan_groups_additions_and_lists_each_removal() -> None:
    operations: list[Operation] = [
        LockOut("gone", "v"),
        *(
            Bind(vhost, Binding("e", "q", str(number)))
            for number in range(9)
            for vhost in ("v", "w")
        ),
        SetRights("v", RIGHTS),
        *[SetRights("v", RIGHTS, RIGHTS)] * 2,
        *(DeleteQueue("v", str(number)) for number in range(3)),
    ]
    assert format_operations(operations) == [
        "- [v] rights and connections of gone",
        "+ [v] 9 bindings",
        "+ [w] 9 bindings",
        str(SetRights("v", RIGHTS)),
        "~ [v] 2 rights of users",
        *(f"- [v] queue {number}" for number in range(3)),
    ]
    assert total(operations) == "25 changes on the broker: 19 to make, 2 to change, 4 to take away"


def test_only_a_long_topology_plan_cuts_the_patterns_of_a_shared_login() -> None:
    shared = SetRights("v", Rights("a", "", "", "inbox|" * 300))
    assert format_operations([shared]) == [str(shared)]
    line, _ = format_operations([shared, *[CreateQueue("v", QUEUE)] * SCREEN_LINES])
    assert line == f"{str(shared)[:200]}…"


def test_a_topology_plan_summarises_many_new_clients_in_one_line() -> None:
    new = [f"+ client {number}" for number in range(SCREEN_LINES + 1)]
    assert listed_clients(new[1:]) == new[1:]
    assert listed_clients([*new, "- client x"]) == [f"+ {len(new)} clients", "- client x"]


def test_apply_counts_rights_also_in_a_short_plan_and_leaves_out_their_patterns() -> None:
    changed = SetRights("v", RIGHTS, RIGHTS)
    queue = CreateQueue("v", QUEUE)
    operations = [changed, queue, queue, changed, SetRights("v", RIGHTS)]
    assert operation_lines(operations, is_long=False, counts_rights=True) == [
        "~ [v] 2 rights of users",
        str(queue),
        str(queue),
        "",
        "+ [v] rights of a",
    ]
