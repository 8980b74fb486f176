"""Edits of the example order, and helpers that apply an edit and finish the order."""

from orderwright import commands as c

TOTAL = 4499
BIG_POT = [c.Swap(line=2, sku="big-pot")]
LID = [c.NewLine(sku="lid", quantity=1, amount=700)]
TOKEN = "tok_second"


def edit(shop, **changes):
    return shop.do(c.EditOrder("o1", **changes))


def pick_list(shop):
    parcels = shop.view("o1").fulfillments.items()
    return {
        number: {units.sku: units.quantity for units in parcel.units} for number, parcel in parcels if parcel.picking
    }


def finish(shop):
    """Ship everything, and return the order's outcome and the money that the gateway keeps."""
    shop.ship()
    return shop.view("o1").order.closed, sum(shop.amounts("captures")) - sum(shop.amounts("refunds"))
