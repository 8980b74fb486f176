"""Whether people are sealed, and under a key that is secret."""

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.domain.errors import Misconfigured

PAGE = "docs/operations/personal-data.md"


class MasterKey(Protocol):
    @property
    def current(self) -> str: ...
    @property
    def is_development(self) -> bool: ...


class WrappedKeys(Protocol):
    def wrapped_otherwise(self, master: str, limit: int) -> Sequence[object]:
        """Return customer keys that are wrapped by a different master key."""


def examine(master: MasterKey, keys: WrappedKeys, verify: Callable[[], None], *, embedded: bool) -> Iterator[Finding]:
    """Check the master key and the customer keys that it wraps. `verify` raises `Misconfigured` for a wrong key."""
    try:
        verify()
        former = keys.wrapped_otherwise(master.current, limit=1)
    except Misconfigured as error:
        yield Finding(check="master key", state="fail", why=str(error), fix=f"see {PAGE}")
        return
    if master.is_development and not embedded:
        yield Finding(
            check="master key",
            state="warn",
            why="people are sealed under the key of development, which everybody knows",
            fix=f"orderwright customers master-key, and put it in ORDERWRIGHT_MASTER_KEY_FILE ({PAGE})",
        )
    elif former:
        yield Finding(
            check="master key",
            state="warn",
            why="some keys are still wrapped by a former one",
            fix="orderwright customers rewrap",
        )
    else:
        yield Finding(check="master key", state="ok", why=f"{master.current} wraps all keys")


def plain_text(*, found: bool) -> Iterator[Finding]:
    """Report personal data that an earlier release stored unencrypted."""
    if found:
        why = "orders or dead letters of an earlier release hold people in plain text"
        yield Finding(check="personal data", state="warn", why=why, fix="orderwright customers seal, as the owner")
    else:
        yield Finding(check="personal data", state="ok", why="sealed")
