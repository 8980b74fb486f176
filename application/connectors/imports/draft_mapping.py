"""Guess from the headers of a CSV or XLSX file which column holds which order field.

The result is a draft TOML mapping file for the user to review.
"""

import json
import re
from collections.abc import Sequence

_SHIP = "(?:shipping|shipto|ship|delivery|recipient|postto|liefer)?"
_ITEM = "(?:lineitem|line|item|product|variant)?"
_ADDRESS = {
    "name": "fullname|name|recipient|customername|customer|buyername|kunde|empfänger|nom",
    "company": "company|companyname|firma",
    "street": "street1?|address1?|addressline1|address12|streetaddress|strasse|adresse",
    "street2": "street2|address2|addressline2|adresszusatz",
    "city": "city|town|suburb|ort|stadt|ville",
    "region": "state|statecode|province|region|county",
    "postal_code": "zip|zipcode|postalcode|postcode|plz|codepostal",
    "country": "countrycode|country|land|pays",
}
_PATTERNS = {
    "order": {
        "order_id": "order(?:id|number|no|ref|reference)?|invoice(?:no|number)?|"
        "(?:bestell|auftrags)(?:nummer|nr)|commande",
        "currency": "(?:order)?currency(?:code)?|währung|devise",
        "shipping": "(?:order)?shipping(?:cost|fee|total|amount|price)?|freight|postage|versand(?:kosten)?",
        "tax": "(?:order)?(?:total|sales)?(?:tax|taxes|vat)(?:total|amount)?|mwst|tva",
        "discount": "(?:order|cart)?discount(?:amount|total)?|rabatt",
        "total": "(?:order|grand)?total(?:amount)?|gesamt(?:betrag|summe)?",
        "shipping_method": "(?:shipping|ship|delivery)(?:method(?:title)?|service)|versandart",
        "ordered_at": "(?:order|sale|purchase|invoice)?date|createdat|(?:bestell)?datum",
        "email": "(?:customer|buyer|billing)?email(?:address|billing)?",
        "phone": f"{_SHIP}(?:phone|telephone|telefon)(?:number|billing)?",
        "note": "(?:customer|buyer|order)?(?:notes?|comments?)",
    },
    "line": {
        "sku": f"{_ITEM}sku|(?:product|item|stock)(?:code|no|number)|customlabel|artikel(?:nummer|nr)",
        "name": "(?:lineitem|item|product)(?:name|title)?|description|artikel(?:name)?|bezeichnung|produit",
        "quantity": f"{_ITEM}(?:quantity|qty)(?:ordered|purchased)?|units|menge|anzahl|quantité",
        "unit_price": f"{_ITEM}(?:unit)?price(?:each)?|itemcost|(?:einzel)?preis|prix",
        "amount": "(?:line|item|row)(?:total|amount)|amount",
        "line_id": "(?:line|lineitem|orderitem)id",
    },
    "ship_to": {name: f"{_SHIP}(?:{pattern})(?:shipping)?" for name, pattern in _ADDRESS.items()},
}
_NAME_PARTS = [f"{_SHIP}(?:{part})(?:shipping)?" for part in ("firstname|vorname", "lastname|surname|nachname")]
_ESSENTIAL = {"order_id", "total", "sku", "quantity", "unit_price", "name", "street", "city", "postal_code", "country"}
_LAST_RESORT = {"region", "county"}  # often a sales territory, or a part of the state
_AMOUNT_NOT_RATE = {"discount", "tax"}
_PER_ORDER = "must be an amount, not a rate; if it applies to one row, move it to [line]"
_RATE = re.compile(r"0?[.,][0-9]+|.*%|0?")


def draft_mapping(headers: Sequence[str], rows: Sequence[Sequence[str]] = ()) -> str:
    """Return TOML. A table with a status column is not importable until the user lists the statuses to ship.

    `rows` are some data rows, which show whether a discount or tax column holds rates.
    """
    unused = [header for header in headers if header]
    found = {
        section: {name: _take(unused, pattern) for name, pattern in patterns.items()}
        for section, patterns in _PATTERNS.items()
    }
    if all(parts := [_take(unused, pattern) for pattern in _NAME_PARTS]):
        found["ship_to"]["name"] = f"[{', '.join(parts)}]"
    del found["line"]["unit_price" if found["line"]["amount"] and not found["line"]["unit_price"] else "amount"]
    rates = {
        _quote(header)
        for index, header in enumerate(headers)
        if looks_like_rates([row[index] for row in rows if index < len(row)])
    }
    lines = ["# A draft guessed from the headers. Check every entry. Orders are imported as already paid."]
    lines += [] if found["order"]["currency"] else ['# currency = "EUR"  # required']
    lines += ['# date_format = "%d/%m/%Y"', "# tax_included = true"]
    for section, fields in found.items():
        lines += ["", f"[{section}]"]
        for name, column in fields.items():
            if name in _AMOUNT_NOT_RATE and column in rates:
                lines.append(f"# {name} = {column}  # not mapped, because its values look like rates, not amounts")
            elif column:
                rivals = [f"could also be {_quote(header)}" for header in _matches(unused, _PATTERNS[section][name])]
                comment = "; ".join([*rivals, _PER_ORDER] if name in _AMOUNT_NOT_RATE else rivals)
                lines.append(f"{name} = {column}  # {comment}" if comment else f"{name} = {column}")
        lines += [f'# {name} = ""' for name, column in fields.items() if not column and name in _ESSENTIAL]
    if statuses := list(iter(lambda: _take(unused, ".*(?:status|statut|shipped|cancell?ed).*|paid"), "")):
        lines += ["", '[require]  # the values of orders that should ship; "" is an empty cell']
        lines += [f'{column} = ["TODO"]' for column in statuses]
    return "\n".join([*lines, "", *(f"# not mapped: {_quote(header)}" for header in unused)]).rstrip() + "\n"


def looks_like_rates(cells: Sequence[str]) -> bool:
    """Return whether the cells are all percentages or below 1, and not all below 0.01, like a formula's residue."""
    return all(map(_RATE.fullmatch, cells)) and any(re.search("[.,]0?[1-9]|[1-9].*%", cell) for cell in cells)


def _matches(headers: Sequence[str], pattern: str) -> list[str]:
    return [header for header in headers if re.fullmatch(pattern, re.sub(r"[\W_]", "", header).casefold())]


def _take(headers: list[str], pattern: str) -> str:
    """Remove and quote the longest matching header, so that `Shipping City` takes precedence over `City`."""
    if not (matches := _matches(headers, pattern)):
        return ""
    headers.remove(best := max(matches, key=lambda header: (header.casefold() not in _LAST_RESORT, len(header))))
    return _quote(best)


def _quote(header: str) -> str:
    return json.dumps(header, ensure_ascii=not header.isprintable())
