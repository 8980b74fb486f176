"""Keep a worker from taking an order past a business rule, custom step or settings file that it lacks.

The database records names: `hold_rule`, `warehouse_rule`, `step:NAME` and `settings_file`. A name has no module or path
in it, so a function or the file can move. A worker adds its own names before it registers, and only
`orderwright rules remove` and `dev` remove one.

A worker that lacks a recorded name withholds the steps that apply it: it leaves their jobs to other workers. Each claim
returns the record, so the check needs no statement of its own, and a worker knows a name before it starts any job that
it has claimed since the name was added. Only a worker that withholds steps polls the record, to notice a removal.

Any setting can be in the file, so every step needs it. A worker without it refuses to start. It withholds the steps only
if it was already running, as during the deploy that adds the file.
"""

from collections.abc import Callable, Collection, Iterable

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.process.core.jobs import Step

log = get_logger()

SETTINGS_FILE = "settings_file"
_STEPS_BY_KIND = {
    SETTINGS_FILE: frozenset(Step),
    "hold_rule": frozenset({Step.RISK}),
    "step": frozenset({Step.RISK, Step.RECOVER}),  # without custom steps, `recover` approves a paid order itself
    "warehouse_rule": frozenset({Step.ALLOCATE, Step.CANCEL, Step.RECOVER}),  # `cancel` also applies edits
}


def lacking(recorded: Iterable[str], *, own: Collection[str], steps: Collection[str]) -> list[str]:
    """Return the recorded names that a worker lacks, although one of its steps applies them."""
    return sorted(name for name in recorded if name not in own and not _steps_applying(name).isdisjoint(steps))


def title(name: str) -> str:
    """Return a recorded name in words, such as "the step approval"."""
    kind, _, step = name.partition(":")
    return f"the step {step}" if step else f"the {kind.replace('_', ' ')}"


def remedy(names: Collection[str]) -> str:
    """Say how an operator lets the orders continue."""
    if SETTINGS_FILE in names:  # the file may also name the other rules and steps
        return (
            "start the process in the directory of the settings file, or set ORDERWRIGHT_CONFIG to its path; if the shop has "
            f"moved all settings to environment variables, run `orderwright rules remove {SETTINGS_FILE}`"
        )
    return (
        "restart the worker with the shop's settings and modules; if the shop no longer uses a rule or step, run "
        f"`orderwright rules remove {' '.join(names)}`"
    )


def advice_for_staff(names: Collection[str]) -> str:
    """Like `remedy`, for the pages."""
    return (
        "Ask an administrator to deploy it again. If the shop no longer uses it, the administrator confirms that with "
        f"orderwright rules remove {' '.join(names)}."
    )


class RequiredCode:
    """Compares one worker's names with the record. Not thread-safe.

    `record` adds the worker's names and reads the record. `recorded` returns it as of that call or the latest claim.
    `is_excluded` returns whether the worker must run no step at all, in which case the next `record` raises.
    """

    def __init__(
        self,
        own: Collection[str],
        *,
        steps: Collection[Step],
        record: Callable[[], None],
        recorded: Callable[[], Collection[str]],
        is_excluded: Callable[[], bool],
    ) -> None:
        self._own = own
        self._steps = steps
        self._record = record
        self._recorded = recorded
        self._is_excluded = is_excluded
        self._lacking: list[str] = []

    def record(self) -> None:
        """Record this worker's names, which a restore may have lost. Raises `StoreUnavailable`."""
        self._record()

    def withheld_steps(self) -> frozenset[Step]:
        """Return the steps that this worker must not run, and log each change."""
        if self._is_excluded():
            return frozenset(Step)
        names = lacking(self._recorded(), own=self._own, steps=self._steps)
        if names and names != self._lacking:
            log.error(
                "this worker lacks rules or steps of the shop, or its settings file, so it leaves orders to others",
                name=", ".join(names),
                advice=remedy(names),
            )
        elif self._lacking and not names:
            log.info("this worker has all rules and steps of the shop")
        self._lacking = names
        return frozenset(step for name in names for step in _steps_applying(name))


def _steps_applying(name: str) -> frozenset[Step]:
    """A kind that a later release has added stops the check of new orders."""
    return _STEPS_BY_KIND.get(name.partition(":")[0], frozenset({Step.RISK}))
