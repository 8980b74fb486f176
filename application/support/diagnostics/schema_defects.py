"""Describe what a database's schema lacks, for error messages and health check output."""

from collections.abc import Sequence
from dataclasses import dataclass

MAX_LISTED = 10
MAX_LISTED_MIGRATIONS = 3
RESTORE_ADVICE = (
    "If this database was just restored, the restore was incomplete: restore the backup again into an empty database "
    "(docs/operations/postgres-backup.md#restore-a-dump)."
)
NEWER_SCHEMA_ADVICE = (
    "a later migration may have dropped them, so run `orderwright migrate check` with the newer release. "
    + RESTORE_ADVICE
)


@dataclass(frozen=True, slots=True)
class SchemaDefect:
    """A missing or invalid database object. `repair` is the SQL or command that recreates it without a backup."""

    description: str
    repair: str = ""
    may_be_intended: bool = False
    """Whether a later release's migration may have dropped the object."""


@dataclass(frozen=True, slots=True)
class MisownedObject:
    """An object of an administrator that should belong to the schema owner. `name` is SQL, such as `TABLE shops`."""

    name: str
    owner: str
    schema_owner: str
    is_transferable: bool


def summarize(defects: Sequence[SchemaDefect]) -> str:
    """List the first defects, and count the others."""
    more = f" and {len(defects) - MAX_LISTED} more" if len(defects) > MAX_LISTED else ""
    return ", ".join(defect.description for defect in defects[:MAX_LISTED]) + more


def advise(defects: Sequence[SchemaDefect]) -> list[str]:
    """Return the lines that tell the operator what to do."""
    if not all(defect.repair for defect in defects):
        return [RESTORE_ADVICE, "Otherwise, see docs/operations/runbook.md#repair-an-incomplete-schema."]
    repairs = list(dict.fromkeys(defect.repair for defect in defects))
    more = ["Then run `orderwright migrate check` for the remaining repairs."] if len(repairs) > MAX_LISTED else []
    return [RESTORE_ADVICE, "Otherwise, run as the schema owner (SQL in psql):", *repairs[:MAX_LISTED], *more]


def summarize_migrations(pending: Sequence[str]) -> str:
    """List the names, or give the count and range if there are many."""
    if len(pending) <= MAX_LISTED_MIGRATIONS:
        return ", ".join(pending)
    return f"{len(pending)} migrations, from {pending[0]} to {pending[-1]}"
