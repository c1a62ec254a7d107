"""The type of the fixture `scale`."""

from collections.abc import Callable

Scale = Callable[[int, int], int]
