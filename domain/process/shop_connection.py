"""The event and state that record what a connected shop last said about an order."""

from typing import Literal

from msgspec import Struct

ShopStatus = Literal["open", "unpaid", "blocked", "ignored", "completed", "cancelled", "refunded", "trashed"]
"""The status of an order in a connected shop.

- `open`: its remaining goods may ship.
- `unpaid`: it waits for a payment, which will change its modification time.
- `blocked`: it must not ship now, and that may end without a new modification time.
- `ignored`: it is not for Orderwright, like a test order or one that another location ships.
- `completed`: the shop considers all its goods shipped.
"""


class ShopLine(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """A line of physical goods in the shop's order.

    `quantity` includes shipped units, but not those that an edit removed. `refunded` is the part of it that was
    refunded, if the platform does not say whether those units had shipped.
    """

    id: str
    sku: str
    quantity: int
    refunded: int = 0
