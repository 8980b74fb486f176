"""Health checks for the encryption of personal data and for the master key that protects customers' encryption keys."""

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Protocol

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.application.back_office.privacy.customer_keys import EmailLinks
    from orderwright.application.back_office.privacy.key_rotation import WrappedKeys

DOCS = "docs/operations/personal-data.md"
SAMPLE_SIZE = 1_000
MAX_LISTED = 5


class MasterKey(Protocol):
    @property
    def current(self) -> str: ...
    @property
    def is_development(self) -> bool: ...


def examine_all(
    master_key: Callable[[], Iterable[Finding]],
    links: Callable[[], "EmailLinks"],
    *,
    has_plain_text: bool,
    verify_all: bool,
) -> Iterator[Finding]:
    """Run all encryption checks. The email links are checked only if all data is encrypted and the master key works."""
    if has_plain_text:
        why = "orders or dead letters from an earlier release contain unencrypted personal data"
        yield Finding.warn("personal data", why, fix="run `orderwright customers encrypt` as the database owner")
    else:
        yield Finding.ok("personal data", "encrypted")
    findings = list(master_key())
    yield from findings
    if not has_plain_text and all(finding.state != "fail" for finding in findings):
        yield from email_links(links(), verify_all=verify_all)


def examine(master: MasterKey, keys: "WrappedKeys", verify: Callable[[], None], *, is_trial: bool) -> Iterator[Finding]:
    """Check the master key and the customer keys that it wraps. `verify` raises `Misconfigured` for a wrong key.

    `is_trial` means that the installation has no real customers, so it may use the public development key.
    """
    try:
        verify()
        outdated_keys = keys.needing_rewrap(master.current, limit=1)
    except Misconfigured as error:
        yield Finding.fail("master key", str(error), fix=f"see {DOCS}")
        return
    if master.is_development and not is_trial:
        why = "personal data is encrypted with the public development key"
        fix = (
            "generate a key with `orderwright customers master-key`, and set ORDERWRIGHT_MASTER_KEY to it, or "
            f"ORDERWRIGHT_MASTER_KEY_FILE to the path of a file that contains it ({DOCS})"
        )
        yield Finding.warn("master key", why, fix=fix)
    elif outdated_keys:
        why = "some customers' encryption keys are still encrypted with a previous master key"
        fix = "re-encrypt them with the current master key: run `orderwright customers rewrap`"
        yield Finding.warn("master key", why, fix=fix)
    else:
        yield Finding.ok("master key", f"master key {master.current} protects all customers' encryption keys")


def email_links(links: "EmailLinks", *, verify_all: bool) -> Iterator[Finding]:
    """Report the email links and keys that rejected orders left. This decrypts orders, so the default is a sample."""
    stale, is_complete = links.describe_stale(None if verify_all else SAMPLE_SIZE)
    scope = "" if is_complete else f" (checked {SAMPLE_SIZE} keys; --verify-all checks all)"
    if stale:
        more = f" and {len(stale) - MAX_LISTED} more" if len(stale) > MAX_LISTED else ""
        fix = "list them with `orderwright customers prune --dry-run`; remove them with `orderwright customers prune`"
        yield Finding.warn("email links", "; ".join(stale[:MAX_LISTED]) + more + scope, fix=fix)
    else:
        yield Finding.ok("email links", f"every email link belongs to an order{scope}")
