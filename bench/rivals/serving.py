"""The part that all rivals share: a process that forwards until it is told to stop."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from bench import processes
from bench.job import ForwardJob
from bench.processes import END, STATUS_SECONDS, STOP, Commands, report

Forwarding = AbstractAsyncContextManager[Callable[[], str]]
"""Forwards while it is open. It yields a function that returns why it has failed, or ""."""


def main(open_forwarding: Callable[[ForwardJob], Forwarding]) -> None:
    """Run a rival as a child process of the bench."""

    async def run(job: ForwardJob, commands: Commands) -> None:
        async with open_forwarding(job) as lost:
            while not (commands.has(STOP) or commands.has(END)):
                if why := lost():
                    raise ConnectionError(why)
                report({"connected": 1, "why": "", "done": False})
                await commands.wait(STATUS_SECONDS)
        report({"connected": 0, "why": "", "done": True})

    processes.main(ForwardJob, run)


def url_of(job: ForwardJob) -> str:
    """Return the broker's URL for the router's user."""
    return str(job.target.address.url(job.target.router_user, job.target.router_password))
