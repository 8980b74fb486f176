"""Health checks for the encryption of personal data and for the master key that protects customers' encryption keys."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.domain.errors import Misconfigured

DOCS = "docs/operations/personal-data.md"
SAMPLE_SIZE = 1_000
MAX_LISTED = 5


class MasterKey(Protocol):
    @property
    def current(self) -> str: ...
    @property
    def is_development(self) -> bool: ...


class WrappedKeys(Protocol):
    def needing_rewrap(self, master: str, limit: int) -> Sequence[object]:
        """Return customer keys that are wrapped by a different master key."""


class EmailLinks(Protocol):
    def describe_stale(self, limit: int | None) -> tuple[Sequence[str], bool]:
        """Describe the stale links among up to `limit` keys, and say whether those were all keys."""


def examine_all(
    master_key: Callable[[], Iterable[Finding]],
    links: Callable[[], EmailLinks],
    *,
    has_plain_text: bool,
    verify_all: bool,
) -> Iterator[Finding]:
    """Run all encryption checks. The email links are checked only if all data is encrypted and the master key works."""
    yield from plain_text(found=has_plain_text)
    findings = list(master_key())
    yield from findings
    if not has_plain_text and all(finding.state != "fail" for finding in findings):
        yield from email_links(links(), verify_all=verify_all)


def examine(master: MasterKey, keys: WrappedKeys, verify: Callable[[], None], *, embedded: bool) -> Iterator[Finding]:
    """Check the master key and the customer keys that it wraps. `verify` raises `Misconfigured` for a wrong key."""
    try:
        verify()
        outdated_keys = keys.needing_rewrap(master.current, limit=1)
    except Misconfigured as error:
        yield Finding(check="master key", state="fail", why=str(error), fix=f"see {DOCS}")
        return
    if master.is_development and not embedded:
        yield Finding(
            check="master key",
            state="warn",
            why="personal data is encrypted with the public development key",
            fix="generate a key with `orderwright customers master-key`, save it in a file and set "
            f"ORDERWRIGHT_MASTER_KEY_FILE to that file's path ({DOCS})",
        )
    elif outdated_keys:
        yield Finding(
            check="master key",
            state="warn",
            why="some customers' encryption keys are still encrypted with a previous master key",
            fix="re-encrypt them with the current master key: run `orderwright customers rewrap`",
        )
    else:
        yield Finding(
            check="master key", state="ok", why=f"master key {master.current} protects all customers' encryption keys"
        )


def plain_text(*, found: bool) -> Iterator[Finding]:
    """Report personal data that an earlier release stored unencrypted."""
    if found:
        why = "orders or dead letters from an earlier release contain unencrypted personal data"
        yield Finding(
            check="personal data",
            state="warn",
            why=why,
            fix="run `orderwright customers encrypt` as the database owner",
        )
    else:
        yield Finding(check="personal data", state="ok", why="encrypted")


def email_links(links: EmailLinks, *, verify_all: bool) -> Iterator[Finding]:
    """Report the email links and keys that rejected orders left. This decrypts orders, so the default is a sample."""
    stale, is_complete = links.describe_stale(None if verify_all else SAMPLE_SIZE)
    scope = "" if is_complete else f" (checked {SAMPLE_SIZE} keys; --verify-all checks all)"
    if stale:
        more = f" and {len(stale) - MAX_LISTED} more" if len(stale) > MAX_LISTED else ""
        fix = "list them with `orderwright customers prune --dry-run`; remove them with `orderwright customers prune`"
        yield Finding(check="email links", state="warn", why="; ".join(stale[:MAX_LISTED]) + more + scope, fix=fix)
    else:
        yield Finding(check="email links", state="ok", why=f"every email link belongs to an order{scope}")
