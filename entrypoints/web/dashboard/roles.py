"""What people may do at the pages: each role includes the one before."""

from dataclasses import dataclass
from enum import StrEnum


class Role(StrEnum):
    """`look`: everything but personal data. `operate`: that, too, and decide. `administer`: decide about many at once, and see who did what."""

    LOOK = "look"
    OPERATE = "operate"
    ADMINISTER = "administer"

    def may(self, needed: "Role") -> bool:
        """Whether it includes the other one."""
        order = list(Role)
        return order.index(self) >= order.index(needed)


@dataclass(frozen=True, slots=True)
class CurrentUser:
    """Whoever asks for a page. Without a name he has the printed key, and there are no users yet."""

    name: str
    role: Role

    @property
    def by(self) -> str:
        """What events call him."""
        return f"web:{self.name}" if self.name else "web"
