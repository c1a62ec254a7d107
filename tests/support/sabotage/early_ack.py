"""A router that acknowledges an input when it publishes the output, without the confirm."""

import sys

from router.core.publishing.outputs import Output
from router.core.routing.delivery import DeliveryState
from router.process.worker import main
from router.session.pipeline import Pipeline


def publish(self: Pipeline, output: Output) -> None:
    real_publish(self, output)
    self.inputs.move(output.delivery, DeliveryState.SETTLED)
    self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number


real_publish = Pipeline._publish
Pipeline._publish = publish  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
