"""What is told when: from what was seen and what was told before to the next letter. Pure, so a clock of values can try it.

A trouble that lasts is told once, together with all others that are there by then; letters keep a distance. The daily letter tells again
what is still there. A trouble is over when it has stayed away for a while, and the next letter says so. What comes back soon after is told
once an hour at most.

A trouble has a name, which is that of its check: another order with the same trouble is no news before the next daily letter.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta

from msgspec import Struct
from msgspec.structs import replace

LASTS = timedelta(minutes=3)
"""What ends sooner needs nobody."""
CALM = timedelta(minutes=10)
"""How long a trouble must stay away to be over."""
DISTANCE = timedelta(minutes=10)
"""Between a letter and the next that is not the daily one."""
AGAIN = timedelta(hours=1)
"""Before what was over and came back is news."""
DAY = timedelta(days=1)


class Alert(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a person must decide or mend. `fix` is the command for it."""

    why: str
    fix: str


class TrackedAlert(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A trouble that is there `since`, or was until `gone`. `told`: when a letter last said how it is."""

    trouble: Alert
    since: datetime
    gone: datetime | None = None
    told: datetime | None = None

    @property
    def was_told(self) -> bool:
        """This time, and not only when it was there before."""
        return self.told is not None and self.told >= self.since

    def is_over(self, now: datetime) -> bool:
        return self.gone is not None and now - self.gone >= CALM

    def is_news(self, now: datetime) -> bool:
        return self.gone is None and not self.was_told and (self.told is None or now - self.told >= AGAIN)

    def is_good_news(self, now: datetime) -> bool:
        """It is over, and whoever was told of it does not know."""
        if self.gone is None or self.told is None:
            return False
        return self.is_over(now) and self.since <= self.told < self.gone + CALM


class AlertState(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """All that is remembered. `day`: up to when the daily letters have told."""

    known: dict[str, TrackedAlert] = {}
    day: datetime | None = None


class AlertEmail(Struct, frozen=True, kw_only=True):
    """What the next letter tells, by names; with a `day`, from when to when, it is the daily one."""

    news: Sequence[str]
    lasting: Sequence[str]
    over: Sequence[str]
    day: tuple[datetime, datetime] | None = None


def looked(notes: AlertState, found: Mapping[str, Alert], now: datetime, *, saw_all: bool = True) -> AlertState:
    """After a look. Where it could not see all, what it did not find may still be there."""
    known = {name: _missed(one, now) if saw_all else one for name, one in notes.known.items() if name not in found}
    known |= {name: _seen(notes.known.get(name), trouble, now) for name, trouble in found.items()}
    return replace(notes, known={name: one for name, one in sorted(known.items()) if not _is_forgotten(one, now)})


def due(notes: AlertState, now: datetime, *, hour: int, daily: bool = True) -> AlertEmail | None:
    """The letter that is to be written now."""
    until = last_hour(now, hour)
    if daily and notes.day is not None and notes.day < until:
        return _letter(notes, now, day=(notes.day, until))
    told = [one.told for one in notes.known.values() if one.told is not None]
    lasts = any(one.is_news(now) and now - one.since >= LASTS for one in notes.known.values())
    return _letter(notes, now) if lasts and (not told or now - max(told) >= DISTANCE) else None


def told(notes: AlertState, letter: AlertEmail, now: datetime) -> AlertState:
    """After the letter was sent."""
    names = {*letter.news, *letter.lasting, *letter.over}
    known = {name: replace(one, told=now) if name in names else one for name, one in notes.known.items()}
    return replace(notes, known=known, day=letter.day[1] if letter.day else notes.day)


def begun(notes: AlertState, now: datetime, *, hour: int) -> AlertState:
    """The first daily letter comes at the next hour for it, and tells of a whole day."""
    return notes if notes.day is not None else replace(notes, day=last_hour(now, hour))


def last_hour(now: datetime, hour: int) -> datetime:
    """When it was last time for the daily letter."""
    today = now.astimezone(UTC).replace(hour=hour, minute=0, second=0, microsecond=0)
    return today if today <= now else today - DAY


def _letter(notes: AlertState, now: datetime, day: tuple[datetime, datetime] | None = None) -> AlertEmail:
    known = notes.known.items()
    news = [name for name, one in known if one.is_news(now)]
    lasting = [name for name, one in known if day and one.gone is None and name not in news]
    return AlertEmail(news=news, lasting=lasting, over=[name for name, one in known if one.is_good_news(now)], day=day)


def _seen(known: TrackedAlert | None, trouble: Alert, now: datetime) -> TrackedAlert:
    if known is None or known.is_over(now):
        return TrackedAlert(trouble=trouble, since=now, told=known.told if known else None)
    return replace(known, trouble=trouble, gone=None)


def _missed(known: TrackedAlert, now: datetime) -> TrackedAlert:
    return known if known.gone is not None else replace(known, gone=now)


def _is_forgotten(known: TrackedAlert, now: datetime) -> bool:
    was_long_ago = known.told is None or now - known.told >= AGAIN
    return known.is_over(now) and not known.is_good_news(now) and was_long_ago
