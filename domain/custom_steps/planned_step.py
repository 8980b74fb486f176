"""The stored definition of a custom step, which both an event and a service response contain."""

from typing import Literal, get_args

from msgspec import Struct

Point = Literal["authorize", "allocate", "dispatch", "close"]
"""The built-in step that a custom step precedes, in pipeline order."""
POINTS: tuple[Point, ...] = get_args(Point)
TimeoutAction = Literal["hold", "cancel", "continue"]


class PlannedStep(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """A custom step as it was defined when the order was checked. The worker finds its code by `name`."""

    name: str
    before: Point
    has_run: bool = False  # it has code to call; otherwise it only waits for a signal
    has_undo: bool = False
    personal_data: bool = False  # it receives the customer's data, so an address change repeats it
    timeout_s: int | None = None
    on_timeout: TimeoutAction = "hold"
