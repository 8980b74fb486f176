"""Draw the fake carrier's 4 x 6 inch shipping label as an SVG image."""

from base64 import b64encode
from html import escape

from orderwright.infrastructure.simulator.request_bodies import Label, Recipient

_WIDTH = 352  # of a line of text, in hundredths of an inch


def sample_label(body: Label, carrier: str, tracking: str, *, is_return: bool) -> dict[str, str]:
    """Return the `label_document` of a purchase response."""
    shipment = body.shipment
    warehouse = _address_lines(shipment.ship_from) if shipment else [f"Warehouse {body.warehouse}"]
    customer = _address_lines(body.ship_to)
    sender, recipient = (customer, warehouse) if is_return else (warehouse, customer)
    details = [f"Parcel {body.fulfillment_id}"]
    if shipment:
        details.append(shipment.service + (f", {shipment.weight_g} g" if shipment.weight_g else ""))
    svg = (
        '<svg xmlns="http://www.w3.org/2000/svg" width="4in" height="6in" viewBox="0 0 400 600" '
        'font-family="sans-serif"><rect width="400" height="600" fill="#fff"/>'
        '<path d="M10 10H390V590H10ZM10 64H390M10 204H390M10 420H390M10 540H390" fill="none" stroke="#000"/>'
        + _text([f"{carrier} RETURN" if is_return else carrier], top=46, size=24)
        + _text(["FROM", *sender], top=86, size=13)
        + _text(["TO", *recipient], top=236, size=20)
        + _text([tracking], top=458, size=22)
        + _text(details, top=494, size=14)
        + _text(["SAMPLE - NOT VALID FOR SHIPPING"], top=572, size=17)
        + "</svg>"
    )
    return {"media_type": "image/svg+xml", "base64": b64encode(svg.encode()).decode()}


def _address_lines(address: Recipient) -> list[str]:
    city = " ".join(filter(None, (address.postal_code, address.city, address.region)))
    return list(filter(None, (address.company, address.name, address.street, address.street2, city, address.country)))


def _text(lines: list[str], *, top: int, size: int) -> str:
    """Return one element per line. A long line gets a smaller font."""
    return "".join(
        f'<text x="24" y="{top + index * size * 1.35:.0f}" font-size="{min(size, _WIDTH / 0.62 / len(line)):.1f}">'
        f"{escape(''.join(char if char.isprintable() else ' ' for char in line))}</text>"
        for index, line in enumerate(lines)
    )
