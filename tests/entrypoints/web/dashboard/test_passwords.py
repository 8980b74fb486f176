"""Which passwords are taken."""

import pytest

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.passwords import hashed, is_right


@pytest.mark.parametrize(
    ("password", "why"),
    [
        ("short one", "10 characters"),
        ("x" * 2000, "10 characters"),
        ("abababababab", "guessed too easily"),
        ("Grace's own secret", "guessed too easily"),
        ("1234567890", "many people have"),
        ("QwertyUiop", "many people have"),
        ("Password2026!", "many people have"),
        ("!!1dragon1984", "many people have"),
    ],
)
def test_a_password_that_others_guess_is_refused(password: str, why: str) -> None:
    with pytest.raises(CommandRefused, match=why):
        hashed(password, "grace")


def test_a_few_words_are_taken_and_only_they_open() -> None:
    stored = hashed("a dragon in four words", "grace")
    assert "dragon" not in stored
    assert is_right("a dragon in four words", stored)
    assert not is_right("A dragon in four words", stored)
    assert not is_right("a dragon in four words", None)
