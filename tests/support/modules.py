"""Looks into the hub's Erlang modules on a local node."""

from collections.abc import Iterator
from contextlib import contextmanager

import msgspec

from deploy.local.node import Node
from router.broker.node_report import Guard, ListedNode
from tests.support.waiting import wait_until


def evaluate(node: Node, expressions: str) -> str:
    """Run Erlang expressions inside the node, and return the last one's value as text."""
    return node.tool("rabbitmqctl", "eval", f"{expressions}.").strip()


@contextmanager
def running(node: Node, name: str, first: str, then: str = "ok") -> Iterator[None]:
    """Run Erlang expressions in a process of this name, which lives until the block ends.

    The block begins when `first` has run, and does not wait for `then`.
    """
    body = f"register({name}, self()), {first}, Caller ! begun, {then}, timer:sleep(infinity)"
    evaluate(node, f"Caller = self(), spawn(fun() -> {body} end), receive begun -> ok end")
    try:
        yield
    finally:
        evaluate(node, f"exit(whereis({name}), kill)")


def guard_of(node: Node) -> Guard | None:
    """Return the facts that the node's modules publish, or None if they have not done so yet."""
    return msgspec.convert(node.api(f"nodes/{node.name}"), ListedNode).guard()


def why_broken(node: Node, module: str) -> str | None:
    """Return the reason that `hubex health` gives for a module, or None if the module works."""
    guard = guard_of(node)
    return guard.broken.get(module) if guard else "it has not reported"


def wait_for_log_line(node: Node, *words: str) -> None:
    """Wait until a line of the node's log has all these words."""

    def is_logged() -> bool:
        lines = (node.folder / "log" / "node.log").read_text(errors="replace").splitlines()
        return any(all(word in line for word in words) for line in lines)

    wait_until(f"the node's log has {words}", is_logged)


def restart_with_edited_module(node: Node, module: str, old: str, new: str) -> None:
    """Replace a text in the node's own copy of a module, and start the node again. Do not wait."""
    source = node.folder / "hubex" / f"{module}.erl"
    assert old in source.read_text()
    node.stop()
    source.write_text(source.read_text().replace(old, new))
    node.start()
