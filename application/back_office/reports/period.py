"""The range of days that a report covers."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.support.time_input import parse_date, start_of_day
from orderwright.domain.errors import CommandRefused


@dataclass(frozen=True, slots=True)
class Period:
    """The days from `first` to `last` inclusive. An event belongs to the day in `zone` on which it was recorded."""

    first: date
    last: date
    zone: tzinfo

    @classmethod
    def parse(cls, first: str | None, last: str | None, zone: tzinfo, now: datetime) -> "Period":
        """Parse two dates. `last` defaults to today, and `first` to the start of its month. Raises `CommandRefused`."""
        end = parse_date(last, field="to") if last is not None else now.astimezone(zone).date()
        start = parse_date(first, field="from") if first is not None else end.replace(day=1)
        if end < start:
            raise CommandRefused(f"{end} is before the start date {start}", field="to")
        return cls(start, end, zone)

    @property
    def start(self) -> datetime:
        return start_of_day(self.first, self.zone)

    @property
    def end(self) -> datetime:
        """The last microsecond of the period."""
        return start_of_day(self.last + timedelta(days=1), self.zone) - timedelta.resolution

    def day_of(self, recorded: RecordedEvent) -> date:
        return recorded.recorded_at.astimezone(self.zone).date()

    def format_time(self, at: datetime) -> str:
        return at.astimezone(self.zone).isoformat(timespec="seconds")
