"""The main loop that all rivals share: forward messages until the parent sends STOP or END."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from bench.generator import processes
from bench.generator.jobs import ForwardJob
from bench.generator.processes import END, STATUS_SECONDS, STOP, Commands, report

Forwarding = AbstractAsyncContextManager[Callable[[], str]]
"""A context that forwards while open. It yields a function that returns its failure, or ""."""


def main(open_forwarding: Callable[[ForwardJob], Forwarding]) -> None:
    """Run a rival as a child process of the bench."""

    async def run(job: ForwardJob, commands: Commands) -> None:
        async with open_forwarding(job) as lost:
            while not (commands.has(STOP) or commands.has(END)):
                if reason := lost():
                    raise ConnectionError(reason)
                report({"connected": 1, "why": "", "done": False})
                await commands.wait(STATUS_SECONDS)
        report({"connected": 0, "why": "", "done": True})

    processes.main(ForwardJob, run)


def url_of(job: ForwardJob) -> str:
    """Return the broker's URL for the router's user."""
    return str(job.target.address.url(job.target.router_user, job.target.router_password))
