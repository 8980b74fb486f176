"""What a page works with, and what it answers."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from werkzeug import Request

from orderwright.entrypoints.web.dashboard.page_context import PageContext
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestContext:
    """One request of a person who may make it."""

    request: Request
    visitor: CurrentUser
    desk: PageContext

    def may(self, role: Role) -> bool:
        """Whether he has this role as well."""
        return self.visitor.role.may(role)

    def asked(self, name: str) -> str | None:
        """A word of the address, if it is there."""
        return self.request.args.get(name, "").strip() or None


@dataclass(frozen=True, slots=True)
class Page:
    """A template with its data."""

    template: str
    data: Mapping[str, Any] = field(default_factory=dict)
    status: int = 200


@dataclass(frozen=True, slots=True)
class Done:
    """Something was done: `words` are shown on the page that comes next."""

    words: str
    route: str
    values: Mapping[str, Any] = field(default_factory=dict)


Answer = Page | Done
