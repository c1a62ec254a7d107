"""`hubex run` whose workers are the module of this folder that is named first."""

import sys
from pathlib import Path

import msgspec

from cli import run
from router.process.child import Supervision, supervision_of
from router.settings.config import Config, load_config


def main() -> None:
    name, config_file = sys.argv[1:]
    module = f"tests.support.sabotage.{name}"

    def sabotaged(config: Config) -> Supervision:
        usual = supervision_of(config)
        # With the usual pauses, twenty crashes in a row would take seven minutes.
        return msgspec.structs.replace(
            usual, worker_module=module, longest_backoff_seconds=usual.first_backoff_seconds
        )

    run.supervision_of = sabotaged
    path = Path(config_file)
    sys.exit(run.serve(load_config(path, {}), path))


main()
