"""What the staff is told, and when: by a clock of values."""

from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import TYPE_CHECKING

from orderwright.workers.alerts.state import Alert, AlertEmail, AlertState, begun, due, looked, told

if TYPE_CHECKING:
    from collections.abc import Mapping

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
SEVEN = datetime(2026, 5, 2, 7, tzinfo=UTC)
HOUR = 7


class Staff:
    """Looks once a minute, and reads all letters."""

    def __init__(self) -> None:
        self.notes = begun(AlertState(), NOON, hour=HOUR)
        self.now = NOON
        self.letters: list[tuple[datetime, AlertEmail]] = []

    def see(self, *names: str, minutes: int = 1, saw_all: bool = True, mail: bool = True) -> list[AlertEmail]:
        """The letters of these minutes, during which these troubles are there."""
        before = len(self.letters)
        found: Mapping[str, Alert] = {name: Alert(why="why", fix="fix") for name in names}
        for _ in range(minutes):
            self.now += timedelta(minutes=1)
            self.notes = looked(self.notes, found, self.now, saw_all=saw_all)
            letter = due(self.notes, self.now, hour=HOUR, daily=saw_all)
            if letter and mail:
                self.notes = told(self.notes, letter, self.now)
                self.letters.append((self.now, letter))
        return [letter for _, letter in self.letters[before:]]


def test_a_trouble_that_lasts_is_told_once() -> None:
    [letter] = Staff().see("dead letters", minutes=600)
    assert letter == AlertEmail(news=["dead letters"], lasting=[], over=[])


def test_what_ends_within_moments_is_never_told() -> None:
    staff = Staff()
    assert not staff.see("orphans", minutes=2)
    assert not staff.see(minutes=600)
    assert not staff.notes.known


def test_troubles_of_a_few_minutes_are_one_letter() -> None:
    staff = Staff()
    staff.see("database", minutes=2)
    [letter] = staff.see("database", "breaker payment", minutes=5)
    assert letter.news == ["breaker payment", "database"]


def test_letters_keep_a_distance() -> None:
    staff = Staff()
    names: list[str] = []
    for number in range(30):
        names.append(f"trouble {number}")
        staff.see(*names)
    times = [at for at, _ in staff.letters]
    assert len(times) == 3
    assert all(later - earlier >= timedelta(minutes=10) for earlier, later in pairwise(times))
    assert sum(len(letter.news) for _, letter in staff.letters) > 20


def test_what_comes_and_goes_writes_once_for_as_long_as_it_does() -> None:
    staff = Staff()
    for _ in range(60):
        staff.see("breaker mail", minutes=2)
        staff.see(minutes=3)
    assert len(staff.letters) == 1


def test_what_was_over_and_comes_back_again_and_again_is_told_once_an_hour_at_most() -> None:
    staff = Staff()
    for _ in range(12):
        staff.see("breaker mail", minutes=10)
        staff.see(minutes=20)
    times = [at for at, _ in staff.letters]
    assert 1 < len(times) <= 6


def test_the_next_letter_names_what_is_over() -> None:
    staff = Staff()
    staff.see("breaker mail", minutes=20)
    assert not staff.see(minutes=20)
    [letter] = staff.see("dead letters", minutes=5)
    assert (letter.news, letter.over) == (["dead letters"], ["breaker mail"])
    assert not staff.see("dead letters", minutes=60)
    assert list(staff.notes.known) == ["dead letters"]


def test_the_daily_letter_tells_again_what_lasts() -> None:
    staff = Staff()
    staff.see("dead letters", minutes=20 * 60)
    daily = [(at, letter) for at, letter in staff.letters if letter.day]
    assert daily == [
        (SEVEN, AlertEmail(news=[], lasting=["dead letters"], over=[], day=(SEVEN - timedelta(days=1), SEVEN)))
    ]


def test_the_daily_letter_comes_on_every_day_also_if_all_is_well() -> None:
    staff = Staff()
    letters = staff.see(minutes=3 * 24 * 60)
    assert [letter.day and letter.day[1] for letter in letters] == [SEVEN + timedelta(days=day) for day in range(3)]


def test_a_day_on_which_nobody_could_write_is_told_with_the_next() -> None:
    staff = Staff()
    staff.see(minutes=30 * 60, mail=False)
    [letter] = staff.see()
    assert letter.day == (SEVEN - timedelta(days=1), SEVEN)


def test_while_the_mail_server_is_away_nothing_is_lost() -> None:
    staff = Staff()
    staff.see("dead letters", minutes=60, mail=False)
    [letter] = staff.see("dead letters", "sent, not paid")
    assert letter.news == ["dead letters", "sent, not paid"]


def test_what_cannot_be_seen_without_the_database_is_not_over() -> None:
    staff = Staff()
    staff.see("dead letters", minutes=20)
    [letter] = staff.see("database", minutes=60, saw_all=False)
    assert (letter.news, letter.over) == (["database"], [])
    staff.see("dead letters", minutes=20)
    assert staff.notes.known["dead letters"].since == NOON + timedelta(minutes=1)
