"""Convert an order from a shop's export to Orderwright's format, or decide to skip it.

The conversion rules in this module are the same for all export formats.
"""

import re
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, tzinfo
from enum import StrEnum
from hashlib import sha256
from typing import Any, Literal
from unicodedata import normalize

from orderwright.application.connectors.imports.addresses import billing_address, shipping_address
from orderwright.application.connectors.imports.amount_inference import (
    ExportedAmounts,
    ExportedLine,
    check_balance,
    submission_amounts,
)
from orderwright.application.connectors.imports.value_parsers import assumes_day_first, parse_date
from orderwright.application.pipeline.amounts import SCIENTIFIC_NOTATION
from orderwright.application.pipeline.submission import FieldError, Refusal
from orderwright.application.pipeline.submission.schema import EMAIL_PATTERN, MAX_PARTS
from orderwright.application.pipeline.submission.to_event import SHIPMENT_ADDRESS, shipment_hash
from orderwright.application.pipeline.submission.totals import means_cash_on_delivery
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import MAX_ID_LENGTH, validate_id
from orderwright.domain.order.events import DUTIES_FEE
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.shops.changes import UNPAID_SUFFIX
from orderwright.domain.redaction import redact_repr

REMOVED_LINE_STATUSES = frozenset({"restocked", "not_eligible", "removed", "cancelled", "canceled", "refunded"})

_EMAIL = re.compile(EMAIL_PATTERN)
_PICKUP = re.compile(r"(local|store|curbside)[ _-]pick[ -]?up|pick[ -]?up in[ -]store|^pick[ -]?up$|^(selbst)?abholung")
_CARRIER_PICKUP = re.compile(
    r"point|locker|parcel|paket|packstation|post ?(office|filiale)|\b(dhl|dpd|gls|ups|fedex)\b"
)
_LIKELY_PICKUP = re.compile(r"click ?(&|and|\+|'?n'?) ?collect|(collect|pick[ -]?up).*\bstore\b|store collect")
_POSSIBLE_PICKUP = re.compile(
    r"\bcollect|pick[ _-]?up|abhol|afha+l|ophalen|retrait|recog[ei]|ritiro|retirada|will call"
)
_POSSIBLE_EXPRESS = re.compile(r"priority|\brush|urgent|expr[eè]s|next \w+ day|(?<![-\w])([12]|one|two)[ -]?day\b")
_DAMAGED = "contains U+FFFD, which replaces a character that was lost in a wrong encoding"
_EXPRESS = re.compile(r"\bexpress|expedited|overnight|(next|same|second|2nd)[ -]?day")


class SkipReason(StrEnum):
    """Why an exported order must not be shipped. If several reasons apply, the first is reported."""

    TEST = "test"
    CANCELLED = "cancelled"
    REFUNDED = "refunded"
    FULFILLED = "fulfilled"
    PARTIALLY_REFUNDED = "partially_refunded"
    PARTIALLY_FULFILLED = "partially_fulfilled"
    UNPAID = "unpaid"
    OTHER_STATUS = "other_status"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopOrder:
    """A converted order.

    Lines, discounts, shipping, tax and fees must add up to the shop's total. Tips and duties become fees. To allow for
    rounding, the sum may differ by one minor unit per line, plus one if shipping is charged. The difference becomes a
    `Rounding` fee or a discount, and an order with a larger difference is rejected.

    Shipping methods named express, expedited, overnight, same day, next day or second day become `express`. Local
    pickup becomes store pickup at the warehouse whose ID occurs in the method's name. Otherwise the default applies:
    the first warehouse, or any warehouse if a warehouse service receives the order. A method that names a carrier's
    pickup point or parcel locker is shipped. A free method such as `Click & Collect` becomes store pickup with a
    warning. Other names that only suggest pickup or express shipping become `standard` with a warning.

    Attributes:
        order_id: The order's ID in Orderwright, including any prefix.
        shop: The name of the shop or its platform.
        shop_order_id: The shop's internal ID, or the order number if the export has no other ID.
        shop_order_number: The order ID without the prefix.
        ordered_at: When the customer placed the order, if the export says so.
        order: The document to submit, or None if the order is skipped.
        skipped: Why the order must not be shipped, or None.
        changes: The changes to report with `FlagShopChange` if this skipped order was submitted earlier.
        refund_revision: The `revision` to report with a partial refund. It changes with each further refund, and is
            empty if the export does not show the refunds.
        digest: The `content` to report with each change. It differs if the goods, the address or the status do.
        warnings: The optional values that were omitted or changed, and the readings that were assumed.
    """

    order_id: str
    shop: str = ""
    shop_order_id: str = ""
    shop_order_number: str = ""
    ordered_at: datetime | None = None
    order: dict[str, Any] | None = field(default=None, repr=False)
    skipped: SkipReason | None = None
    changes: tuple[ShopChange, ...] = ()
    refund_revision: str = ""
    digest: str = ""
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportOptions:
    """The user's choices for a conversion. `zone` applies to local times. `stores` are the warehouse IDs.

    `is_file` is false for a connected shop, whose errors must not recommend the options of a file import.
    `shipping_methods` maps the names of such a shop's methods to services.
    """

    id_prefix: str = ""
    sku_from_name: bool = False
    include_unpaid: bool = False
    include_fulfilled: bool = False
    zone: tzinfo = UTC
    stores: tuple[str, ...] = ()
    is_file: bool = True
    shipping_methods: Mapping[str, str] = field(default_factory=dict)


@redact_repr("ship_to", "bill_to", "email", "phone", "note", "gift_message")
@dataclass(slots=True, kw_only=True)
class Details:
    """Everything about an exported order except its IDs, date, status and amounts.

    `all_methods` names every shipping method, if the format can have several. `region_code` is the shop's own code of
    the region in `ship_to`, if that has the name or nothing instead. `delivery` is set if the shop says so, whatever
    the method's name suggests.
    """

    ship_to: Mapping[str, str]
    bill_to: Mapping[str, str]
    shipping_method: str
    pickup: bool
    email: str
    phone: str
    note: str
    all_methods: Collection[str] = ()
    region_code: str = ""
    delivery: Literal["", "local", "to a pickup point"] = ""
    gift_message: str = ""
    channel: str = ""
    language: str = ""
    tags: str = ""


class ExportedOrder(ABC):
    """One order in a shop's format. Each method may raise `CommandRefused`."""

    shop: str
    date_format = ""

    @abstractmethod
    def number(self) -> str:
        """Return the order ID without a prefix."""

    def internal_id(self) -> str:
        """Return the ID in the shop's API, if it is known and is not the number."""
        return ""

    @abstractmethod
    def ordered_at(self) -> str: ...

    @abstractmethod
    def skip_reasons(self) -> set[SkipReason]: ...

    def refund_revision(self) -> str:
        """Return a text that changes with each refund, or "" if the export shows none."""
        return ""

    def other_status(self) -> str:
        """Return the shop's own word for a status that has the reason `OTHER_STATUS`."""
        return ""

    @abstractmethod
    def amounts(self) -> ExportedAmounts: ...

    @abstractmethod
    def details(self) -> Details: ...


def convert(exported: ExportedOrder, options: ImportOptions, reasons: set[SkipReason] | None = None) -> ShopOrder:
    """Convert an order. The caller validates the result against the order schema. Raises `Refusal`.

    `reasons`, if given, replaces the order's own reasons to skip it.
    """
    order_id = None
    try:
        if not (number := exported.number()):
            raise CommandRefused("is missing", field="order_id")  # noqa: TRY301 - converted like the other errors
        order_id = validate_id(options.id_prefix + number, "order_id")
        shop_id, reasons = exported.internal_id() or number, exported.skip_reasons() if reasons is None else reasons
        if options.include_fulfilled and SkipReason.FULFILLED in reasons:
            reasons -= {SkipReason.FULFILLED, SkipReason.PARTIALLY_FULFILLED, SkipReason.OTHER_STATUS}
        blocking = reasons - {SkipReason.UNPAID} if options.include_unpaid else reasons
        refund_revision = exported.refund_revision() if SkipReason.PARTIALLY_REFUNDED in blocking else ""
        date, warnings = exported.ordered_at(), list[str]()
        order: dict[str, Any] | None = None
        ordered_at = parse_date(date, options.zone, exported.date_format) if date else None
        if not blocking:
            details, amounts = exported.details(), exported.amounts()
            payer = exported.shop + (UNPAID_SUFFIX if reasons else "")
            order = {
                "order_id": order_id,
                "shop": exported.shop,
                "channel": exported.shop,
                "shop_order_id": shop_id,
                "shop_order_number": number,
                **_lines_and_amounts(amounts, payer, options, warnings),
            }
            check_balance(amounts, order["total"], warnings, is_unpaid=bool(reasons))
            if reasons and (amount := _cash_on_delivery(amounts, order["total"])):
                order["cash_on_delivery"] = amount
            order |= _optional_fields(
                details, _service(details, order["shipping"], options, warnings), options, warnings
            )
            order |= _date_field(date, ordered_at, exported.date_format, warnings)
    except CommandRefused as error:
        raise Refusal([FieldError(field=error.field or "order", reason=error.reason)], order_id=order_id) from error
    skipped = min(blocking, key=list(SkipReason).index) if blocking else None
    return ShopOrder(
        order_id=order_id,
        shop=exported.shop,
        shop_order_id=shop_id,
        shop_order_number=number,
        ordered_at=ordered_at,
        order=order,
        skipped=skipped,
        changes=_shop_changes(skipped, blocking),
        refund_revision=refund_revision,
        digest=_digest(exported, blocking) if blocking else "",
        warnings=tuple(dict.fromkeys(warnings)),
    )


def read_service(method: str, options: ImportOptions, *, has_address: bool, is_free: bool) -> tuple[str, bool]:
    """Return the service for the name of a shipping method, and whether the name could also mean another service."""
    if mapped := mapped_service(method, options):
        return mapped, False
    name = method[:200].lower()
    shipped = "express" if _EXPRESS.search(name) else "standard"
    by_carrier = has_address and _CARRIER_PICKUP.search(name)  # such as a parcel locker
    if _PICKUP.search(name) and not by_carrier:
        return "pick-up", False
    if _LIKELY_PICKUP.search(name) or _PICKUP.search(name):
        return "pick-up" if is_free and not by_carrier else shipped, True
    may_be_pickup = _POSSIBLE_PICKUP.search(name) and not by_carrier
    may_be_express = _POSSIBLE_EXPRESS.search(name) and shipped == "standard"
    return shipped, bool(may_be_pickup or may_be_express)


def mapped_service(method: str, options: ImportOptions) -> str:
    """Return the service that the shop's settings give the method, or "". Case and spacing do not matter."""
    words = method.casefold().split()
    return next((service for name, service in options.shipping_methods.items() if name.casefold().split() == words), "")


def _cash_on_delivery(amounts: ExportedAmounts, total: int) -> int:
    """Return what the customer of an unpaid order pays on delivery. It is 0 unless the export shows the amount."""
    matches = [means_cash_on_delivery(name) for name in amounts.payment_methods]
    if not any(matches):
        return 0
    if 0 < amounts.balance <= total:
        return amounts.balance
    return total - amounts.gift_cards if all(matches) else 0  # another method may have paid a part


def _shop_changes(skipped: SkipReason | None, reasons: set[SkipReason]) -> tuple[ShopChange, ...]:
    if skipped is SkipReason.FULFILLED and SkipReason.PARTIALLY_REFUNDED in reasons:
        return ShopChange.FULFILLED, ShopChange.PARTIALLY_REFUNDED
    if skipped is SkipReason.PARTIALLY_FULFILLED and (others := reasons - {skipped}):  # the part may be our own parcel
        return ShopChange.PARTIALLY_FULFILLED, *_shop_changes(min(others, key=list(SkipReason).index), others)
    return (ShopChange.__members__.get(skipped.name, ShopChange.OTHER_STATUS),) if skipped else ()


def _digest(exported: ExportedOrder, reasons: set[SkipReason]) -> str:
    """Hash what decides whether and how a skipped order ships. A note, or the report of our own shipment, does not."""
    status = exported.other_status() if SkipReason.OTHER_STATUS in reasons else None
    units = Counter[str]()
    address: Mapping[str, str] = {}
    method = problem = ""
    try:
        details = exported.details()
        address = billing_address(details.ship_to) or details.ship_to  # the same in CSV and JSON, if it is usable
        method = details.shipping_method
        for line in exported.amounts().lines:
            units[line.sku or line.name] += line.quantity
    except CommandRefused as error:  # such as "is restocked for an item"
        problem = error.reason
    shipment = shipment_hash(+units, [address.get(part) for part in SHIPMENT_ADDRESS], method)
    return sha256(ascii((status, shipment, problem)).encode()).hexdigest()


def _date_field(text: str, at: datetime | None, date_format: str, warnings: list[str]) -> dict[str, str]:
    if text and not at:
        warnings.append("the order date is ambiguous or unreadable and was omitted; use ISO dates or set date_format")
    elif assumes_day_first(text, date_format):
        warnings.append("the order date is ambiguous and was read with the day first; set date_format")
    return {"ordered_at": at.isoformat()} if at else {}


def _lines_and_amounts(
    amounts: ExportedAmounts, payer: str, options: ImportOptions, warnings: list[str]
) -> dict[str, Any]:
    amounts.fees += [("Tip", line.amount) for line in amounts.lines if line.is_tip()]
    amounts.lines = [line for line in amounts.lines if (line.quantity or line.amount) and not line.is_tip()]
    order = submission_amounts(amounts)
    order["currency"] = amounts.currency
    order["lines"] = [_line(line, index, options, warnings) for index, line in enumerate(amounts.lines)]
    has_duties_fee = any(name == DUTIES_FEE and amount > 0 for name, amount in amounts.fees)
    order["duties_paid"] = has_duties_fee or amounts.duties_included
    if order["total"]:
        order["settled"] = [{"by": payer, "amount": order["total"]}]
    kept_if_zero = {"lines", "shipping", "total", "tax_in_total"}
    return {name: value for name, value in order.items() if value or name in kept_if_zero}


def _line(line: ExportedLine, index: int, options: ImportOptions, warnings: list[str]) -> dict[str, Any]:
    result = {
        "sku": _sku(line, f"lines[{index}].sku", options, warnings),
        "quantity": line.quantity,
        "amount": line.amount,
    }
    if "\ufffd" in line.text:
        raise CommandRefused(f"{_DAMAGED}; correct the personalization text", field=f"lines[{index}].text")
    line.name = _printable(_repaired(line.name[:200], warnings)).strip()
    for name in ("name", "tax", "discount", "digital", "line_id", "text", "weight_g"):
        if value := getattr(line, name):
            result[name] = value
    return result


def _sku(line: ExportedLine, field: str, options: ImportOptions, warnings: list[str]) -> str:
    if not line.sku and not (line.name and (options.sku_from_name or line.digital)):
        option = ", or pass --sku-from-name to use product names as SKUs" if options.is_file else ""
        raise CommandRefused(f"is missing; add SKUs in the shop{option}" if line.name else "is missing", field=field)
    if "\ufffd" in (line.sku or line.name) and not line.digital:
        raise CommandRefused(f"{_DAMAGED}, so it would name another product; correct it", field=field)
    if len(line.sku) <= MAX_ID_LENGTH or len(normalize("NFC", line.sku[:1000])) <= MAX_ID_LENGTH:
        return line.sku or _sku_from_name(line.name)
    if not options.sku_from_name:
        option = ", or pass --sku-from-name to shorten it like a long product name" if options.is_file else ""
        raise CommandRefused(
            f"has {len(line.sku)} characters, but the limit is {MAX_ID_LENGTH}; shorten it in the shop{option}",
            field=field,
        )
    warnings.append(f"a long SKU was shortened to {(sku := _sku_from_name(line.sku))}")
    return sku


def _repaired(text: str, warnings: list[str]) -> str:
    """Replace the placeholders for lost characters and for pasted images, which the order schema forbids."""
    if "\ufffd" in text:
        warnings.append(f"a product name, note or tag {_DAMAGED}; it was imported as a question mark")
    return text.replace("\ufffd", "?").replace("\ufffc", "")


def _printable(name: str) -> str:
    return name if name.isprintable() else "".join(filter(str.isprintable, " ".join(name.split())))


def _sku_from_name(name: str) -> str:
    """Derive a SKU from a product name. Do not change the format, because existing stock is stored under these SKUs.

    A long name is truncated and gets a hash suffix, because the names of variants often differ only at the end.
    """
    sku = normalize("NFC", " ".join(_printable(name[:1000]).split()))
    return sku if len(sku) <= MAX_ID_LENGTH else f"{sku[: MAX_ID_LENGTH - 9]}~{sha256(sku.encode()).hexdigest()[:8]}"


def _service(details: Details, shipping_fee: int, options: ImportOptions, warnings: list[str]) -> str:
    """Return the shipping service, or an empty string for `standard`. Warn if the method could mean another one."""
    method = details.shipping_method
    if details.pickup and not mapped_service(method, options):
        service = "pick-up"
        is_doubtful = False
    elif details.delivery and not mapped_service(method, options):
        service = "express" if _EXPRESS.search(method[:200].lower()) else "standard"
        is_doubtful = False
        if details.delivery == "local":
            warnings.append(f"the shipping method {method[:60]!r} is a local delivery, and was read as {service}")
    else:
        service, is_doubtful = read_service(
            method, options, has_address=bool(details.ship_to), is_free=not shipping_fee
        )
    is_one_of_several = len(details.all_methods) > 1
    if is_doubtful or is_one_of_several:
        doubt = "is one of several in the order" if is_one_of_several else "is ambiguous"
        advice = "; the names `Local pickup`, `Express` and `Standard` are unambiguous" if options.is_file else ""
        warnings.append(f"the shipping method {method[:60]!r} {doubt} and was read as {service}{advice}")
    return "" if service == "standard" else service


def _optional_fields(details: Details, service: str, options: ImportOptions, warnings: list[str]) -> dict[str, Any]:
    pickup, tags = service == "pick-up", _repaired(details.tags, warnings)
    fields = {
        "ship_to": billing_address(details.ship_to) if pickup else shipping_address(details.ship_to),
        "bill_to": details.bill_to != details.ship_to and billing_address(details.bill_to),
        "service": service,
        "pickup_at": pickup and _pickup_store(details.shipping_method, options.stores, warnings),
        "email": _EMAIL.match(details.email) and details.email,
        "phone": not SCIENTIFIC_NOTATION.fullmatch(details.phone) and details.phone,
        "note": _repaired(details.note[:1000], warnings),
        "gift_message": _repaired(details.gift_message, warnings),
        "language": details.language,
        "channel": as_label(details.channel),
        "tags": tags and [label for tag in tags.split(",") if (label := as_label(tag))][:MAX_PARTS],
    }
    for name, warning in (
        ("email", "the email address is invalid and was omitted"),
        ("phone", "the phone number was rounded by a spreadsheet and was omitted"),
    ):
        if not fields[name] and getattr(details, name):
            warnings.append(warning)
    if len(details.note) > 1000:
        warnings.append("the note was shortened to 1,000 characters")
    return {name: value for name, value in fields.items() if value}


def _pickup_store(method: str, stores: tuple[str, ...], warnings: list[str]) -> str:
    """Return the warehouse whose ID occurs in the name of the shipping method, or an empty string for the default."""

    def words(text: str) -> str:
        return re.sub(r"[\W_]+", " ", f" {text.lower()} ")

    store = max((store for store in stores if words(store) in words(method)), key=len, default="")
    if not store and len(stores) > 1:
        warnings.append(
            f"the pickup method names none of the warehouses; the pickup defaults to {stores[0]}, but if a warehouse "
            "service receives the order, its stock can come from any warehouse"
        )
    return store


def as_label(text: str) -> str:
    """Return text for a field that is stored unencrypted, or an empty string if it may be an email address."""
    return "" if "@" in text else text.strip()[:100]
