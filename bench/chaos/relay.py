"""A TCP proxy between the router and the broker: `python -m bench.chaos.relay`.

While the proxy is stopped (SIGSTOP), connections stay open, the kernel accepts new ones, and no
byte passes. Both ends see this as a network partition.
"""

import asyncio
import contextlib

from msgspec import Struct

from bench.failure import run_with_tasks
from bench.generator.processes import END, Commands, main, report
from router.tasks import TaskScope

HOST = "127.0.0.1"
CHUNK_BYTES = 65_536


class RelayJob(Struct, frozen=True):
    """The address that the proxy forwards to. The proxy reports its own port to its parent."""

    host: str
    port: int


async def run(job: RelayJob, commands: Commands) -> None:
    """Forward connections until the parent sends END."""
    await run_with_tasks(lambda tasks: _serve(job, commands, tasks))


async def _serve(job: RelayJob, commands: Commands, tasks: TaskScope) -> None:
    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            far_reader, far_writer = await asyncio.open_connection(job.host, job.port)
        except OSError:
            writer.close()
            return
        tasks.spawn(_copy(reader, far_writer))
        tasks.spawn(_copy(far_reader, writer))

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.spawn(relay(reader, writer))

    server = await asyncio.start_server(accept, HOST, 0)
    report({"port": server.sockets[0].getsockname()[1], "why": "", "done": False})
    while not commands.has(END):
        await commands.wait(3600.0)
    server.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy bytes until either side ends, then close the writer."""
    with contextlib.suppress(OSError):
        while data := await reader.read(CHUNK_BYTES):
            # uvloop raises RuntimeError for a write to a closed socket.
            if writer.is_closing():
                break
            writer.write(data)
            await writer.drain()
    writer.close()


if __name__ == "__main__":
    main(RelayJob, run)
