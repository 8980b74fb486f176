"""Operator actions on a subscription: skip the event that blocks it, or rewind it to deliver events again.

Both work while a consumer runs. The consumer saves its checkpoint with compare-and-set, so it cannot undo a move.
"""

from dataclasses import dataclass
from datetime import datetime

from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.application.pipeline.feed.subscriptions import load_position
from orderwright.application.pipeline.ports.event_feed import EventFeed
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.domain.errors import CommandRefused

MAX_POSITION = 2**63 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointMover:
    """Moves checkpoints and records that in the audit log. Both methods raise `CommandRefused`."""

    feed: EventFeed
    store: EventReader
    actor: str
    reason: str
    dry_run: bool = False

    def skip(self, name: str, position: int) -> RecordedEvent | DamagedOrder:
        """Skip and return the next unread event. The caller names it, so a repeated command cannot skip a second one."""
        checkpoint = load_position(self.feed, name)
        if position <= checkpoint:
            raise CommandRefused(f"subscription {name!r} has already passed position {position}")
        skipped: RecordedEvent | DamagedOrder | None
        try:
            [skipped] = next(LogReader(self.store).pages(after=checkpoint, size=1), [None])
        except DamagedOrder as failure:
            skipped = failure
        if skipped is None:
            raise CommandRefused(f"subscription {name!r} has no unread event")
        if skipped.position != position:
            raise CommandRefused(
                f"subscription {name!r} can skip only its next event, which is at position {skipped.position}"
            )
        kind = "an unreadable event" if isinstance(skipped, DamagedOrder) else type(skipped.event).__name__
        self._move(name, position, range(checkpoint, position), f"skipped {kind} at position {position}")
        return skipped

    def rewind(self, name: str, target: int | datetime) -> tuple[int, int]:
        """Deliver again the events after a position or since a time. Return the old and the new checkpoint."""
        position = LogReader(self.store).position_before(target) if isinstance(target, datetime) else target
        checkpoint = load_position(self.feed, name)
        if position >= checkpoint:
            raise CommandRefused(
                f"subscription {name!r} is at position {checkpoint} and has read no event after position {position}; "
                "choose an earlier position or time"
            )
        self._move(name, position, range(checkpoint, MAX_POSITION), f"rewound from position {checkpoint} to {position}")
        return checkpoint, position

    def _move(self, name: str, position: int, expected: range, action: str) -> None:
        if self.dry_run:
            return
        entry = f"subscription {name}: {action}: {self.reason}"
        if not self.feed.move_checkpoint(name, position, expected=expected, actor=self.actor, entry=entry):
            raise CommandRefused(
                f"subscription {name!r} has moved in the meantime, so nothing was changed; "
                "see `orderwright subscriptions list`"
            )
