"""The result type of the `doctor` health checks."""

from dataclasses import dataclass
from typing import Literal, Self

State = Literal["ok", "warn", "fail"]

_GUARANTEE_TITLES = {
    "P3": "no lost jobs",
    "P4": "valid events",
    "P5": "no lost orders",
    "P11": "consistent stock",
    "P12": "no funds left on hold",
    "P15": "no gaps in event streams",
    "P16": "readers get every event",
    "P19": "correct read models",
    "P26": "no stuck orders",
    "P41": "immutable events",
}


def guarantee_title(guarantee_id: str) -> str:
    """Return the display name of a reliability guarantee. JSON output uses the ID instead."""
    return _GUARANTEE_TITLES.get(guarantee_id, guarantee_id)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The result of one check. `fix` is the remedy; `promise` is the ID of the guarantee that it checks.

    JSON output and the stored alerts contain `check`, so renaming a check needs an upgrade step and a migration.
    """

    check: str
    state: State
    why: str
    fix: str = ""
    promise: str = ""

    @classmethod
    def ok(cls, check: str, why: str, *, promise: str = "") -> Self:
        return cls(check=check, state="ok", why=why, promise=promise)

    @classmethod
    def warn(cls, check: str, why: str, *, fix: str, promise: str = "") -> Self:
        return cls(check=check, state="warn", why=why, fix=fix, promise=promise)

    @classmethod
    def fail(cls, check: str, why: str, *, fix: str, promise: str = "") -> Self:
        return cls(check=check, state="fail", why=why, fix=fix, promise=promise)
