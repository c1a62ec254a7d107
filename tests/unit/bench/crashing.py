"""The senders' process, with a bug in the callback that publishes."""

import asyncio

from bench.generator import senders
from bench.generator.jobs import SendJob
from bench.generator.processes import Commands, main


async def run(job: SendJob, commands: Commands) -> None:
    load = senders.Load(job)
    broken = senders.Sender.__new__(senders.Sender)
    asyncio.get_running_loop().call_soon(broken.pump)
    await load.run(commands)


if __name__ == "__main__":
    main(SendJob, run)
