"""The weekly workflow runs the tests of the Erlang modules on the newest RabbitMQ."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_the_ci_workflow_for_rabbitmq_lists_every_broker_test_that_names_an_erlang_module() -> None:
    workflow = (ROOT / ".github/workflows/rabbitmq.yml").read_text()
    listed = {ROOT / path for path in re.findall(r"tests/(?:broker|cluster)/\S+", workflow)}
    modules = [file.stem for file in (ROOT / "deploy/rabbitmq/hubex").glob("*.erl")]
    naming_a_module = {
        file
        for folder in ("tests/broker", "tests/cluster")
        for file in (ROOT / folder).rglob("test_*.py")
        if any(module in file.read_text() for module in modules)
    }
    assert naming_a_module and naming_a_module <= listed
    assert all(file.is_file() for file in listed)
