"""Build the JSON body that creates an EasyPost shipment, converting weights to ounces and sizes to inches."""

from orderwright.domain.outside import BuyLabel
from orderwright.domain.personal import require_decrypted
from orderwright.domain.shipping import ParcelItem, ShipFrom
from orderwright.domain.values import Address, major_units
from orderwright.domain.weights import GRAMS_PER_OUNCE, to_inches, to_ounces

REFERENCE_KEY_LENGTH = 80
_EXPORT_EXEMPTION_CENTS = 250_000
EU_DESTINATIONS = frozenset(
    "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MT NL PL PT RO SE SI SK "  # noqa: SIM905 - shorter
    "AX BL GF GI GP MC MF MQ RE SM YT".split()
)
"""The member states and the other countries to which EasyPost's guide for USPS applies the EU's customs rules."""


def reference(request: BuyLabel) -> str:
    """Return the text that identifies the request in EasyPost's dashboard."""
    return f"{request.key[-REFERENCE_KEY_LENGTH:]} x{request.units}"


def enters_eu(request: BuyLabel) -> bool:
    """Return whether the parcel takes sold goods into the EU, whose customs requires product identifiers."""
    if request.is_return or request.ship_from is None or request.ship_from.address.country in EU_DESTINATIONS:
        return False
    return require_decrypted(request.person).ship_to.country in EU_DESTINATIONS


def shipment_body(
    request: BuyLabel, sender: ShipFrom, label_format: str, label_size: str, *, duties_paid: bool | tuple[str, ...]
) -> dict[str, object]:
    """Build the body. For a return label, EasyPost swaps the addresses itself."""
    person = require_decrypted(request.person)
    sides = zip(("length", "width", "height"), request.size_cm or (), strict=False)
    options: dict[str, object] = {"label_format": label_format}
    if request.is_return:  # the customer receives the file by email and has no label printer
        options["label_format"] = "PNG" if label_format == "ZPL" else label_format
    elif label_size:
        options["label_size"] = label_size
    if enters_eu(request):
        options["commerce_type"] = "B2C"
        options["carrier_options"] = {"ups": {"shipper_type": "business", "consignee_type": "consumer"}}
    shipment: dict[str, object] = {
        "reference": reference(request),
        "is_return": request.is_return,
        "from_address": _address(sender.address, sender.phone, sender.email),
        "to_address": _address(person.ship_to, person.phone or sender.phone),  # some carriers require a number
        "parcel": {
            "weight": to_ounces(request.weight_g, units=request.units),
            **{name: to_inches(cm) for name, cm in sides},
        },
        "options": options,
    }
    # Some carriers also ask for customs data within a customs union.
    is_known = request.items and all(
        item.hs_code and item.origin_country and item.value.amount for item in request.items
    )
    if request.needs_customs() or (is_known and sender.address.country != person.ship_to.country):
        shipment["customs_info"] = _customs_info(request, sender)
        is_duty_paid = duties_paid if isinstance(duties_paid, bool) else person.ship_to.country in duties_paid
        if is_duty_paid and not request.is_return:  # the sender of a return is the customer
            options["incoterm"] = "DDP"
        if sender.tax_ids and not request.is_return:
            shipment["tax_identifiers"] = [
                {"entity": "SENDER", "tax_id_type": tax.type, "tax_id": tax.number, "issuing_country": tax.country}
                for tax in sender.tax_ids
            ]
    return {"shipment": shipment}


def _address(address: Address, phone: str, email: str = "") -> dict[str, str]:
    fields = {
        "name": address.name,
        "company": address.company,
        "street1": address.street,
        "street2": address.street2,
        "city": address.city,
        "state": address.region,
        "zip": address.postal_code,
        "country": address.country,
        "phone": phone,
        "email": email,
    }
    return {name: value for name, value in fields.items() if value}


def _customs_info(request: BuyLabel, sender: ShipFrom) -> dict[str, object]:
    items = request.items
    weights = [item.weight_g or request.weight_g * item.quantity / request.units for item in items]
    parcel_g = min(request.weight_g, to_ounces(request.weight_g, units=request.units) * GRAMS_PER_OUNCE)
    scale = min(1, parcel_g / sum(weights))  # the contents must not weigh more than the parcel
    info: dict[str, object] = {
        "contents_type": "returned_goods" if request.is_return else "merchandise",
        "customs_certify": True,
        "customs_signer": sender.address.name,
        "non_delivery_option": "return",
        "restriction_type": "none",
        "customs_items": [
            {
                "code": item.sku,
                "description": item.description,
                "quantity": item.quantity,
                "value": str(major_units(item.value.amount, item.value.currency)),
                "currency": item.value.currency,
                "weight": int(grams * scale / GRAMS_PER_OUNCE * 1000) / 1000,
                "hs_tariff_number": item.hs_code.replace(".", ""),
                "origin_country": item.origin_country,
                **(_product_ids(item) if enters_eu(request) else {}),
            }
            for item, grams in zip(items, weights, strict=True)
        ],
    }
    if exemption := request.export_exemption or _default_exemption(request, sender):
        info["eel_pfc"] = exemption
    return info


def _product_ids(item: ParcelItem) -> dict[str, str]:
    """Return the identifiers that the EU requires in addition to `code`. Not every product has a GTIN."""
    ids = {"manufacturer_product_id": item.manufacturer_product_id, "standardized_product_id": item.gtin}
    return {name: value for name, value in ids.items() if value}


def _default_exemption(request: BuyLabel, sender: ShipFrom) -> str:
    """Claim the US export filing exemption for low values if the value is known in dollars, or else use the setting."""
    if request.items[0].value.currency != "USD":
        return sender.export_exemption
    return "NOEEI 30.37(a)" if sum(item.value.amount for item in request.items) < _EXPORT_EXEMPTION_CENTS else ""
