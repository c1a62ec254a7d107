"""A sample span."""

from router.observe.spans import Span

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def a_span(number: int = 0) -> Span:
    return Span(TRACE, PARENT, number, number + 1, "forward", False, (("messaging.message.id", f"a_{number}"),))
