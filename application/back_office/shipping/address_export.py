"""Write the addresses, weights and amounts to collect of parcels as a file for a carrier's portal.

A portal prints each cell as it is, so the CSV file cannot mark postal codes and phone numbers as text. The XLSX file
has the same table with text cells, for staff who open it in a spreadsheet.
"""

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

from orderwright.application.back_office.shipping.batch_types import XLSX
from orderwright.application.back_office.shipping.label_defaults import LabelDefaults
from orderwright.application.back_office.shipping.packer_question import reason_not_to_pack
from orderwright.application.back_office.shipping.parcel_references import parcel_reference
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.application.support.files.csv_export import Verbatim, csv_chunks
from orderwright.application.support.files.xlsx_writer import text_workbook
from orderwright.domain.currencies import DECIMAL_CONTEXT
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import BuyLabel
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.domain.process.shipping.parcels import label_request
from orderwright.domain.process.shipping.printouts import export_version
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import major_units
from orderwright.domain.weights import to_inches, to_ounces

_PHONE_NUMBER = re.compile(r"\+[0-9 ()./-]+")  # without letters, a spreadsheet cannot call a function


@redact_repr("name", "company", "street", "street2", "postal_code", "city", "region", "email", "phone")
class AddressRow(NamedTuple):
    """One parcel. The field names are the file's header, and an unknown value is empty."""

    reference: str
    name: str
    company: str
    street: str
    street2: str
    postal_code: str
    city: str
    region: str
    country: str
    email: str
    phone: str
    weight_kg: str
    weight_g: str
    length_cm: str
    width_cm: str
    height_cm: str
    service: str
    cash_on_delivery: str
    currency: str
    warehouse: str
    weight_oz: str
    length_in: str
    width_in: str
    height_in: str


def address_row(view: OrderView, number: int, keys: Decryptor, defaults: LabelDefaults) -> AddressRow:
    """Describe a parcel. Raises `CommandRefused` if a label cannot be made from the row."""
    parcel = view.fulfillments[number]
    if parcel.is_pickup():
        raise CommandRefused("it is a store pickup")
    person = keys.decrypt_person(view.placed.person)
    if person is None:
        raise CommandRefused("the customer's data was erased")
    if reason := reason_not_to_pack(view, number):
        raise CommandRefused(reason)
    payment = payment_on_delivery(view, number)
    if payment and payment.kind == "check":
        raise CommandRefused(f"the amount to collect is unknown, because {payment.reason}; enter this parcel by hand")
    amount = payment.amount if payment else None
    request = label_data(view, number, defaults)
    length, width, height = [f"{side:g}" for side in request.size_cm] if request.size_cm else ("", "", "")
    inches = [f"{to_inches(side):g}" for side in request.size_cm] if request.size_cm else ("", "", "")
    to = person.ship_to
    return AddressRow(
        reference=parcel_reference(decode_id(view.order_id), number, export_version(view, number)),
        name=to.name,
        company=to.company or "",
        street=to.street,
        street2=to.street2 or "",
        postal_code=to.postal_code or "",
        city=to.city,
        region=to.region or "",
        country=to.country,
        email=person.email,
        phone=Verbatim(person.phone) if _PHONE_NUMBER.fullmatch(person.phone) else person.phone,
        weight_kg=str(Decimal(request.weight_g).scaleb(-3, DECIMAL_CONTEXT)) if request.weight_g else "",
        weight_g=str(request.weight_g or ""),
        length_cm=length,
        width_cm=width,
        height_cm=height,
        service=request.service,
        cash_on_delivery=str(major_units(amount.amount, amount.currency)) if amount else "",
        currency=amount.currency if amount else "",
        warehouse=parcel.warehouse(),
        weight_oz=f"{to_ounces(request.weight_g, units=request.units):.1f}" if request.weight_g else "",
        length_in=inches[0],
        width_in=inches[1],
        height_in=inches[2],
    )


def label_data(view: OrderView, number: int, defaults: LabelDefaults) -> BuyLabel:
    """Return the weight, size and service with which Orderwright would buy the parcel's label."""
    parcel = view.fulfillments[number]
    request = label_request(
        view,
        key="",
        parcel_id="",
        warehouse=parcel.warehouse(),
        units=parcel.units,
        address=view.order.address,
        details=parcel.details,
    )
    return defaults(request)


def address_file(rows: Sequence[AddressRow], media_type: str) -> bytes:
    """Return the rows as an XLSX or a CSV file."""
    if media_type == XLSX:
        return text_workbook([AddressRow._fields, *rows])
    return "".join(csv_chunks(AddressRow._fields, rows)).encode()
