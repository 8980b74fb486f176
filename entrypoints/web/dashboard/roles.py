"""Types that represent the signed-in dashboard user and the roles that determine a user's permissions."""

from dataclasses import dataclass
from enum import StrEnum


class Role(StrEnum):
    """An access level. Each role includes the previous one.

    `look` views everything except personal data. `warehouse` also packs and ships parcels, prints their labels and
    slips, receives returns without settling them, and counts, receives and transfers stock. `operate` also views all
    personal data and changes orders. `administer` also runs bulk operations, changes settings and views the audit log.
    """

    LOOK = "look"
    WAREHOUSE = "warehouse"
    OPERATE = "operate"
    ADMINISTER = "administer"

    def includes(self, other: "Role") -> bool:
        """Return whether this role has all permissions of `other`."""
        order = list(Role)
        return order.index(self) >= order.index(other)


@dataclass(frozen=True, slots=True)
class CurrentUser:
    """The authenticated user. `name` is empty for access with the startup key."""

    name: str
    role: Role

    @property
    def actor(self) -> str:
        """The actor name recorded in events and the audit log."""
        return f"web:{self.name}" if self.name else "web"
