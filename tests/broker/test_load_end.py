"""The end of a load: the verdict waits until every place that may hold a message has been read."""

from collections.abc import Callable

from bench.generator.processes import FENCE
from router.names import PARKED
from tests.support.hub import Hub
from tests.support.waiting import PATIENCE_SECONDS, wait_until


def test_the_verdict_waits_for_a_parking_queue_that_cannot_be_read_at_first(
    make_hub: Callable[..., Hub],
) -> None:
    """A deleted queue stands for one without a leader: both make `basic.get` fail."""
    hub = make_hub(2)
    hub.admin.call("queue_delete", queue=PARKED)
    with hub.load() as load:
        reading = load.start_reading()
        reading.send(FENCE)
        wait_until("the first attempt fails", lambda: f"{PARKED} could not be read" in reading.why)
        assert not reading.done
        hub.apply()
        assert reading.wait_done(PATIENCE_SECONDS)
