"""A child process that only follows commands, for testing `ChildProcess`.

Run it as `python -m tests.unit.bench.obedient`.
"""

from bench.generator.jobs import SendJob
from bench.generator.processes import END, FENCE, STOP, Commands, main, report


async def run(job: SendJob, commands: Commands) -> None:
    if job.seed == 13:
        raise ValueError("an unlucky seed")
    report({"published": job.seed, "connected": len(job.routes), "why": "", "done": False})
    while not commands.has(STOP):
        await commands.wait(5.0)
        if commands.has(FENCE):
            report({"published": job.seed, "fenced": 1, "why": "still busy", "done": False})
        if commands.has(END):
            return
    report({"published": job.seed, "why": "", "done": True})


if __name__ == "__main__":
    main(SendJob, run)
