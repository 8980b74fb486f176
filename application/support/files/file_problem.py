"""An error in one of the shop's templates or catalogs, with its position."""

import traceback
from collections.abc import Collection
from dataclasses import dataclass

from jinja2 import TemplateSyntaxError


@dataclass(frozen=True, slots=True, kw_only=True)
class FileProblem:
    """An error in a file or directory. Line 0 refers to the whole file."""

    file: str
    line: int = 0
    message: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.message}" if self.line else f"{self.file}: {self.message}"


def template_problem(error: Exception, paths: Collection[str], *, default: str) -> FileProblem:
    """Locate an error of a Jinja template: in the innermost of the files `paths`, or else in the file `default`."""
    if isinstance(error, TemplateSyntaxError):
        message = error.message or "invalid template syntax"
        return FileProblem(file=error.filename or default, line=error.lineno, message=message)
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in paths]
    path, line = (frames[-1].filename, frames[-1].lineno or 0) if frames else (default, 0)
    return FileProblem(file=path, line=line, message=str(error) or type(error).__name__)
