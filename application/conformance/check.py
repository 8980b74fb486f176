"""A promise in words, with the trial that shows whether it is kept."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from orderwright.application.conformance.formatting import told
from orderwright.application.conformance.runner import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import Misconfigured, Unavailable


@dataclass(frozen=True, slots=True)
class Check:
    """`keep` returns if it is kept; if not, it raises `CheckFailed`, or whatever the adapter raises."""

    words: str
    keep: Callable[[CheckRunner], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """What became of a promise. `expected` and `came` say why it is broken; `came` alone why it was not tried."""

    state: Literal["ok", "fail", "skip"]
    promise: str
    expected: str = ""
    came: str = ""


def examine(promises: Sequence[Check], trial: CheckRunner) -> Iterator[CheckResult]:
    """One after the other; without the first one none of the others can be tried.

    Raises `Unavailable` and `Misconfigured`: who cannot be asked has broken nothing.
    """
    first, *others = promises
    found = _tried(first, trial)
    yield found
    for promise in others:
        if found.state == "fail":
            yield CheckResult(state="skip", promise=promise.words, came="it needs the first one")
        else:
            yield _tried(promise, trial)


def _tried(promise: Check, trial: CheckRunner) -> CheckResult:
    try:
        promise.keep(trial)
    except CheckFailed as broken:
        return CheckResult(state="fail", promise=promise.words, expected=broken.expected, came=broken.came)
    except CheckSkipped as why:
        return CheckResult(state="skip", promise=promise.words, came=str(why))
    except (Unavailable, Misconfigured):
        raise
    except Exception as error:  # noqa: BLE001 - an adapter may fail in any way, and that is what is looked for
        return CheckResult(state="fail", promise=promise.words, expected="an answer", came=told(error))
    return CheckResult(state="ok", promise=promise.words)
