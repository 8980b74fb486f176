"""Password validation and hashing."""

import pytest

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.passwords import hash_password, verify_password


@pytest.mark.parametrize(
    ("password", "message"),
    [
        ("short one", r"10 to \d+ characters"),
        ("x" * 2000, r"10 to \d+ characters"),
        ("abababababab", "too easy to guess"),
        ("Grace's own secret", "too easy to guess"),
        ("1234567890", "too common"),
        ("QwertyUiop", "too common"),
        ("Password2026!", "too common"),
        ("!!1dragon1984", "too common"),
    ],
)
def test_weak_password_is_rejected(password: str, message: str) -> None:
    with pytest.raises(CommandRefused, match=message):
        hash_password(password, "grace")


def test_hash_verifies_only_the_exact_password() -> None:
    stored = hash_password("a dragon in four words", "grace")
    assert "dragon" not in stored
    assert verify_password("a dragon in four words", stored)
    assert not verify_password("A dragon in four words", stored)
    assert not verify_password("a dragon in four words", None)
