"""Whether people are sealed, and under a key that is secret."""

from collections.abc import Iterator

from orderwright.application.doctor.findings import Finding
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime

PAGE = "docs/operations/personal-data.md"


def examine(runtime: Runtime) -> Iterator[Finding]:
    """The master key, the keys that it wraps, and what earlier releases left in plain text."""
    yield from _plain_text(runtime)
    safe = runtime.storage.unchecked_safe()
    try:
        safe.check()
        former = runtime.storage.person_keys().wrapped_otherwise(safe.masters.current, limit=1)
    except Misconfigured as error:
        yield Finding(check="master key", state="fail", why=str(error), fix=f"see {PAGE}")
        return
    is_ours_alone = runtime.settings.database_url is None  # a folder to try things in
    if safe.masters.is_development and not is_ours_alone:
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
        yield Finding(check="master key", state="ok", why=f"{safe.masters.current} wraps all keys")


def _plain_text(runtime: Runtime) -> Iterator[Finding]:
    if runtime.storage.diagnosis().has_plain_text():
        why = "orders or dead letters of an earlier release hold people in plain text"
        yield Finding(check="personal data", state="warn", why=why, fix="orderwright customers seal, as the owner")
    else:
        yield Finding(check="personal data", state="ok", why="sealed")
