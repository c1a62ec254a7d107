"""The router's connections to the broker lead through this process: `python -m bench.chaos.relay`.

While it is stopped (SIGSTOP), connections stay open, the kernel accepts new ones, and no byte
passes: a partition, as both ends see it.
"""

import asyncio
import contextlib

from msgspec import Struct

from bench.processes import END, Commands, main, report

HOST = "127.0.0.1"
CHUNK_BYTES = 65_536


class RelayJob(Struct, frozen=True):
    """Where the connections lead to. The relay reports its own `port`."""

    host: str
    port: int


async def run(job: RelayJob, commands: Commands) -> None:
    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            far_reader, far_writer = await asyncio.open_connection(job.host, job.port)
        except OSError:
            writer.close()
            return
        await asyncio.gather(_copy(reader, far_writer), _copy(far_reader, writer))

    server = await asyncio.start_server(relay, HOST, 0)
    report({"port": server.sockets[0].getsockname()[1], "why": "", "done": False})
    while not commands.has(END):
        await commands.wait(3600.0)
    server.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy bytes until either side ends, then close the writer."""
    with contextlib.suppress(OSError):
        while data := await reader.read(CHUNK_BYTES):
            writer.write(data)
            await writer.drain()
    writer.close()


if __name__ == "__main__":
    main(RelayJob, run)
