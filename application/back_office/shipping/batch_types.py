"""Request and result types for printing the labels or packing slips of several parcels at once."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import validate_id
from orderwright.domain.public_model import PublicModel

MAX_BATCH = 200
CSV = "text/csv"
XLSX = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
FILE_SUFFIXES = {"application/pdf": ".pdf", "application/zpl": ".zpl", "text/html": ".html", CSV: ".csv", XLSX: ".xlsx"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """What to print: `orders` and `parcels` (each as `ORDER/NUMBER`), or the first `limit` parcels of the pick list.

    `unprinted` omits the parcels whose current document was already downloaded.
    """

    orders: Sequence[str] = ()
    parcels: Sequence[str] = ()
    pick_list: bool = False
    warehouse: str | None = None
    unprinted: bool = False
    limit: int = MAX_BATCH

    def __post_init__(self) -> None:
        count = len(self.orders) + len(self.parcels)
        if self.pick_list == bool(count):
            raise CommandRefused(
                "choose what to print: either the pick list (all parcels waiting to ship) or your own selection of "
                "orders and parcels. You cannot combine the pick list with a selection"
            )
        if self.warehouse and not self.pick_list:
            raise CommandRefused(
                "the warehouse filter applies only to the pick list, not to individually named orders or parcels",
                field="warehouse",
            )
        check_batch_size(count)


@dataclass(frozen=True, slots=True)
class SkippedParcel(PublicModel):
    """A parcel that is not in the file. `number` is None if the order does not exist, is damaged or has no parcels."""

    order_id: str
    number: int | None
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class PrintBatch(PublicModel):
    """One printable file. `content` is empty if nothing could be printed.

    `parcels` lists the file's parcels in page order, as `ORDER/NUMBER`. `has_more` is true if the pick list has more
    parcels than fit in one batch. `forms_left_out` lists the parcels whose label is in the file, but whose paper
    customs forms must be printed separately. `without_weight` lists the parcels whose exported address has no weight.
    """

    content: bytes = field(repr=False)
    media_type: str
    parcels: tuple[str, ...]
    skipped: tuple[SkippedParcel, ...]
    has_more: bool
    forms_left_out: tuple[str, ...] = ()
    without_weight: tuple[str, ...] = ()


def check_batch_size(count: int) -> None:
    if count > MAX_BATCH:
        raise CommandRefused(f"a batch is limited to {MAX_BATCH} parcels, but {count} were selected; split the batch")


def parse_parcel(text: str) -> tuple[str, int]:
    """Split `ORDER/NUMBER` at its last slash."""
    if not (match := re.fullmatch(r"(.+)/([0-9]{1,9})", text)):
        raise CommandRefused("must be an order ID, a slash and a parcel number, such as WEB-2001/1", field="parcel")
    return validate_id(match[1], "parcel"), int(match[2])
