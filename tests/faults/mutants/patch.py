"""Apply a bug to a copy of the product as exact text replacements. Missing or ambiguous text is an error."""

import shutil
from dataclasses import dataclass
from pathlib import Path

from tests.kit.paths import ROOT

PACKAGES = (
    "domain",
    "application",
    "infrastructure",
    "workers",
    "entrypoints",
    "migrations",
    "src",
)  # src contains symbolic links to the others


class PatchMismatch(Exception):
    """The text to replace does not occur the expected number of times. Update the mutant to match the source."""


@dataclass(frozen=True, slots=True)
class Edit:
    """A replacement of `old` with `new` in the file at `path`, where `old` must occur exactly `times` times."""

    path: str
    old: str
    new: str
    times: int = 1

    def apply(self, text: str) -> str:
        occurrences = text.count(self.old)
        if occurrences != self.times:
            raise PatchMismatch(f"{self.path}: found {occurrences} occurrences instead of {self.times}: {self.old!r}")
        return text.replace(self.old, self.new)


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """An injected bug. When `scenario` runs, at least one invariant in `caught_by` must be violated."""

    name: str
    bug: str
    scenario: str
    caught_by: frozenset[str]
    edits: tuple[Edit, ...]

    def texts(self, root: Path = ROOT) -> dict[Path, str]:
        """Return the patched files by relative path. Raise `PatchMismatch` if an edit does not apply."""
        texts: dict[Path, str] = {}
        for edit in self.edits:
            path = Path(edit.path)
            texts[path] = edit.apply(texts.get(path) or (root / path).read_text(encoding="utf-8"))
        return texts


def copy_packages(directory: Path, changed: dict[Path, str]) -> Path:
    """Copy the product and overwrite the changed files. To run the copy, put its `src` on the import path."""
    for name in PACKAGES:
        shutil.copytree(ROOT / name, directory / name, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"))
    for path, text in changed.items():
        (directory / path).write_text(text, encoding="utf-8")
    return directory
