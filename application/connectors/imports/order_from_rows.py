"""Parse one order from its rows in a CSV or XLSX file, using a mapping of columns to order fields."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal, localcontext
from typing import Any
from unicodedata import normalize

from orderwright.application.connectors.imports import value_parsers
from orderwright.application.connectors.imports.amount_inference import ExportedAmounts, ExportedLine, TotalMismatch
from orderwright.application.connectors.imports.mapping import TableMapping
from orderwright.application.connectors.imports.order_conversion import (
    REMOVED_LINE_STATUSES,
    Details,
    ExportedOrder,
    SkipReason,
)
from orderwright.application.pipeline.amounts import parse_spreadsheet_amount
from orderwright.application.support.files.csv_cells import refuse_error_value
from orderwright.domain.currencies import DECIMAL_CONTEXT
from orderwright.domain.errors import CommandRefused

Cells = Sequence[str]

_INTACT_ID = re.compile(r"[\w/:-]{1,64}(?<!00000)")  # a spreadsheet keeps six digits of a long number
# Any status that `[require]` lacks holds an imported order. These words also say why, so that a refund in the shop
# after the shipment is not paid a second time for a return.
_OTHER_STATUSES = {
    **dict.fromkeys(("cancelled", "canceled", "storniert"), SkipReason.CANCELLED),
    **dict.fromkeys(("fulfilled", "shipped", "delivered"), SkipReason.FULFILLED),
    "refunded": SkipReason.REFUNDED,
    "*": SkipReason.OTHER_STATUS,
}
_EMPTY_IN_ALL_ROWS = "is empty in every row of this order; check that no rows are missing from the file"
_MAY_DIFFER = frozenset({"ordered_at", "note", "gift_message", "channel", "tags", "tax_rate", "payment_method"})
_NUMBER_FIELD = re.compile(
    r"(shipping_|fee_)?(tax|discount)|(sub)?total|shipping|fee|refunded|outstanding|amount|unit_price|quantity"
)
_PERCENTAGE = re.compile(r"(?<![0-9.,])([0-9]{1,2}(?:[.,][0-9]{1,6})?) ?%")


class Layout:
    """A mapping resolved to the column positions of one table."""

    def __init__(self, mapping: TableMapping, indexes: Mapping[str, int]) -> None:
        def positions(section: Mapping[Any, list[str]]) -> dict[str, list[int]]:
            found = {field: [indexes[name] for name in names if name in indexes] for field, names in section.items()}
            return {field: columns for field, columns in found.items() if columns}

        self.mapping = mapping
        self.names = {index: name for name, index in indexes.items()}
        self.order, self.line, self.fees = positions(mapping.order), positions(mapping.line), positions(mapping.fees)
        self.ship_to, self.bill_to = positions(mapping.ship_to), positions(mapping.bill_to)
        self.id_column = self.order["order_id"][0]
        self.product_columns = [*self.line.get("sku", ()), *self.line.get("name", ())]
        self.has_row_charges = any(field.startswith(("shipping", "fee")) for field in self.line)
        same = [columns for field, columns in self.order.items() if field not in _MAY_DIFFER]
        same += [*self.ship_to.values(), *self.bill_to.values(), *self.fees.values()]
        self.order_columns = sorted({index for columns in same for index in columns})
        numbers = [
            columns for field, columns in (*self.order.items(), *self.line.items()) if _NUMBER_FIELD.fullmatch(field)
        ]
        self.number_columns = {index for columns in (*numbers, *self.fees.values()) for index in columns}
        self.statuses = _status_rules(mapping, indexes)

    def conflicts(self, index: int, first: Cells, second: Cells) -> bool:
        """Return whether both rows have a value in this column, and the values differ in more than their spelling."""
        if not (first[index] and second[index]) or first[index] == second[index]:
            return False
        currencies = [row[i] for row in (first, second) for i in self.order.get("currency", ()) if row[i]]
        currency = currencies[0] if currencies else self.mapping.currency
        return self.value(index, first[index], currency) != self.value(index, second[index], currency)

    def value(self, index: int, cell: str, currency: str) -> int | str:
        """Return a cell's value for comparisons, in which `54.8` equals `54,80 €`."""
        if index in self.number_columns:
            with suppress(CommandRefused):
                return parse_spreadsheet_amount(cell, value_parsers.parse_currency(currency), "", self.mapping.decimal)
        return normalize("NFC", cell)


class TableOrder(ExportedOrder):
    """An order with one row per line. Order-level values may be on any one row, or repeated on several."""

    def __init__(self, layout: Layout, rows: Sequence[Cells]) -> None:
        self._layout, self._mapping = layout, layout.mapping
        self.shop, self.date_format = layout.mapping.shop, layout.mapping.date_format
        self._rows = rows
        self._currency = ""
        self._conflict: int | None = None
        self._order = merged = list(rows[0])
        for row in rows[1:]:
            for index in layout.order_columns:
                if row[index] and row[index] != merged[index]:
                    if layout.conflicts(index, merged, row):
                        self._conflict = index
                    merged[index] = row[index]
        self._fields = _texts(merged, layout.order)

    def number(self) -> str:
        return value_parsers.check_id(self._fields["order_id"], self._layout.names[self._layout.id_column])

    def internal_id(self) -> str:
        text = self._fields.get("shop_order_id", "").removesuffix(".0")
        return text if _INTACT_ID.fullmatch(text) else ""

    def ordered_at(self) -> str:
        return self._fields.get("ordered_at") or self._values("ordered_at")[0]

    def skip_reasons(self) -> set[SkipReason]:
        reasons: set[SkipReason | None] = set()
        for index, rules in self._layout.statuses.items():
            values = [row[index].casefold() for row in self._rows if row[index]]
            if not values and "" not in rules:
                raise CommandRefused(_EMPTY_IN_ALL_ROWS, field=self._layout.names[index])
            for value in values or [""]:
                reasons.add(rules.get(value, rules["*"]))
        if re.search("[1-9]", self._fields.get("refunded", "")):
            reasons.add(SkipReason.PARTIALLY_REFUNDED)
        columns = self._layout.line.get("fulfillment_status", ())
        if done := [
            row for row in self._rows for i in columns if row[i].lower() in {"fulfilled", "partial", "shipped"}
        ]:
            reasons.discard(SkipReason.PARTIALLY_FULFILLED)  # gift cards, which shops fulfill at once, do not count
            reasons.update(
                SkipReason.PARTIALLY_FULFILLED for row in done if not _is_digital(_texts(row, self._layout.line))
            )
        return {reason for reason in reasons if reason}

    def refund_revision(self) -> str:
        """Return the refunded amount without the zero decimals that a spreadsheet drops. It need not be valid."""
        amount = self._fields.get("refunded", "").replace(",", ".")
        if not re.search("[1-9]", amount):
            return ""
        return amount.rstrip("0").removesuffix(".") if "." in amount else amount

    def other_status(self) -> str:
        cells = [(row[index].casefold(), rules) for index, rules in self._layout.statuses.items() for row in self._rows]
        words = {word for word, rules in cells if word and rules.get(word, rules["*"]) is SkipReason.OTHER_STATUS}
        return " ".join(sorted(words))

    def details(self) -> Details:
        layout, mapping, field = self._layout, self._mapping, self._fields.get
        if self._conflict is not None:
            raise CommandRefused(
                "has different values in the order's rows; check whether two orders share an ID. If the value can "
                "differ for each item in an order, map this column in the [line] section of the mapping file",
                field=layout.names[self._conflict],
            )
        for columns in layout.ship_to.values():
            for index in columns:
                refuse_error_value(self._order[index], layout.names[index])
        ship_to, method = self._address(layout.ship_to), field("shipping_method", "")
        without_address = not ship_to and bool(method) and not re.search("[1-9]", field("shipping", ""))
        return Details(
            ship_to=ship_to,
            bill_to=self._address(layout.bill_to),
            shipping_method=method,
            pickup=method in mapping.pickup_methods or (mapping.pickup_without_address and without_address),
            email=self._values("email")[0],
            phone=self._values("phone")[0],
            note=" ".join(dict.fromkeys(self._values("note"))),
            gift_message=" ".join(dict.fromkeys(self._values("gift_message"))),
            channel=self._values("channel")[0],
            language=field("language", ""),
            tags=self._values("tags")[0],
        )

    def amounts(self) -> ExportedAmounts:
        layout, mapping, order, column = self._layout, self._mapping, self._order, self._layout.order.get
        self._currency = value_parsers.parse_currency(self._fields.get("currency") or mapping.currency)
        if self._fields.get("total") == "":
            raise CommandRefused(_EMPTY_IN_ALL_ROWS, field=mapping.order["total"][0])
        rows = self._distinct_rows()
        amounts = ExportedAmounts(
            currency=self._currency,
            lines=self._lines(rows),
            fees=[(name, self._sum(order, columns)) for name, columns in layout.fees.items()],
            shipping=self._sum(order, column("shipping")),
            shipping_tax=self._sum(order, column("shipping_tax")),
            tax_included=False if self._currency in mapping.tax_added_in else mapping.tax_included,
            discount=abs(self._sum(order, column("discount"))),
            subtotal=self._sum(order, column("subtotal")) if self._fields.get("subtotal") else None,
            total=self._sum(order, column("total")) if column("total") else None,
            tax_percent=self._tax_percent(),
            balance=self._sum(order, column("outstanding")),
            balance_field=mapping.order.get("outstanding", [""])[0],
            payment_methods=self._fields.get("payment_method", "").split(" + "),
        )
        if layout.has_row_charges:
            self._add_row_charges(amounts, rows)
        itemized_tax = amounts.tax + amounts.shipping_tax + sum([line.tax for line in amounts.lines])
        amounts.tax = self._sum(order, column("tax")) or itemized_tax
        has_row_taxes = layout.line.get("shipping_tax") and any(_texts(row, layout.line).get("tax") for row in rows)
        if self._fields.get("tax") or has_row_taxes:  # either covers the whole order
            amounts.stated_tax = amounts.tax
        return amounts

    def _tax_percent(self) -> Decimal:
        """Add up the rates in tax names such as `VAT 15%`."""
        matches = map(_PERCENTAGE.search, set(self._values("tax_rate")))
        with localcontext(DECIMAL_CONTEXT):
            return sum((Decimal(match[1].replace(",", ".")) for match in matches if match), Decimal(0))

    def _add_row_charges(self, amounts: ExportedAmounts, rows: Sequence[Cells]) -> None:
        column, fees = self._layout.line.get, 0
        for row in rows:
            amounts.shipping += self._sum(row, column("shipping")) - abs(self._sum(row, column("shipping_discount")))
            amounts.shipping_tax += self._sum(row, column("shipping_tax"))
            amounts.tax += self._sum(row, column("fee_tax"))
            fees += self._sum(row, column("fee"))
        amounts.fees.append(("Fees", fees))

    def _distinct_rows(self) -> Sequence[Cells]:
        """Drop rows that repeat a line ID. Without a total to check, reject rows that may not belong to the order."""
        layout, rows = self._layout, self._rows
        if len(rows) == 1:
            return rows
        has_total = "total" in layout.order
        if not (has_total or self._mapping.fill_down or all(row[layout.id_column] for row in rows)):
            raise CommandRefused(
                "is empty in the row after this order, so the importer cannot tell whether that row belongs to "
                "the order; enter the row's order ID, or set fill_down = true in the mapping file to copy missing IDs "
                "from the row above",
                field=layout.names[layout.id_column],
            )
        if "line_id" in layout.line and all(row[layout.line["line_id"][0]] for row in rows):
            return self._without_repeats(rows)
        if not has_total and len(self._without_repeats(rows)) < len(rows):
            raise CommandRefused(
                "the order has identical rows. If the rows are accidental duplicates, remove the extra rows. If "
                "the rows are separate items, merge them into one row. Alternatively, map a column to "
                "`order.total` or `line.line_id` in the mapping file, so that the importer can check for "
                "duplicates"
            )
        return rows

    def _without_repeats(self, rows: Sequence[Cells]) -> list[Cells]:
        value, currency = self._layout.value, self._currency
        return list({tuple([value(i, cell, currency) for i, cell in enumerate(row)]): row for row in rows}.values())

    def _lines(self, rows: Sequence[Cells]) -> list[ExportedLine]:
        lines: dict[str | int, ExportedLine] = {}
        for number, row in enumerate(rows):
            cells = _texts(row, self._layout.line)
            key = value_parsers.check_id(cells.get("line_id", ""), "line_id") or number
            discount = abs(self._sum(row, self._layout.line.get("discount")))
            if key not in lines:
                if any(cells.values()):
                    lines[key] = self._line(row, cells, discount)
            elif cells.get("amount") or cells.get("unit_price"):
                raise CommandRefused(
                    "must be unique within an order, but two rows with different content share a line ID; remove "
                    "the outdated row",
                    field="line_id",
                )
            else:  # a row for a further promotion of the same line
                lines[key].amount -= discount
                lines[key].discount += discount
        return list(lines.values())

    def _line(self, row: Cells, cells: Mapping[str, str], discount: int) -> ExportedLine:
        column, names = self._layout.line.get, self._mapping.line
        quantity = value_parsers.parse_quantity(cells["quantity"], names["quantity"][0], self._mapping.decimal)
        if quantity and not (cells.get("amount") or cells.get("unit_price")):
            raise CommandRefused(
                "is empty; enter the price, or write 0 for a free item",
                field=(names.get("amount") or names["unit_price"])[0],
            )
        status = cells.get("fulfillment_status", "").lower()
        if quantity and status in REMOVED_LINE_STATUSES and not _is_digital(cells):
            raise TotalMismatch(
                f"is {status} for an item, so it may have been removed in the shop; check for removed items, and "
                "correct the order's lines and amounts",
                field=names["fulfillment_status"][0],
            )
        refuse_error_value(cells.get("text", ""), "text")
        if not cells.get("sku"):  # the name may become the SKU
            refuse_error_value(cells.get("name", ""), "name")
        return ExportedLine(
            sku=value_parsers.check_id(cells.get("sku", ""), "sku"),
            name=cells.get("name", ""),
            quantity=quantity,
            amount=self._sum(row, column("amount")) + self._sum(row, column("unit_price"), quantity) - discount,
            discount=discount,
            tax=self._sum(row, column("tax")),
            digital=_is_digital(cells),
            line_id=cells.get("line_id", ""),
            text=cells.get("text", ""),
        )

    def _sum(self, row: Cells, columns: Sequence[int] | None, quantity: int = 1) -> int:
        total = 0
        for index in columns or ():
            if cell := row[index]:
                total += parse_spreadsheet_amount(
                    cell, self._currency, self._layout.names[index], self._mapping.decimal, quantity
                )
        return total

    def _values(self, field: str) -> list[str]:
        return [row[i] for i in self._layout.order.get(field, ()) for row in self._rows if row[i]] or [""]

    def _address(self, columns: Mapping[str, list[int]]) -> dict[str, str]:
        address = _texts(self._order, columns)
        if not any(address.values()):
            return {}
        address["country"] = address.get("country") or self._mapping.country
        return address


def _texts(row: Cells, fields: Mapping[str, list[int]]) -> dict[str, str]:
    return {
        field: row[columns[0]] if len(columns) == 1 else " ".join([row[index] for index in columns if row[index]])
        for field, columns in fields.items()
    }


def _is_digital(line: Mapping[str, str]) -> bool:
    return not value_parsers.parse_boolean(line.get("requires_shipping") or "true", "requires_shipping")


def _status_rules(mapping: TableMapping, indexes: Mapping[str, int]) -> dict[int, dict[str, SkipReason | None]]:
    """Return the skip reason by column and value. `*` stands for all other values that are not empty."""
    rules: dict[str, dict[str, SkipReason | None]] = {
        name: {**_OTHER_STATUSES, **dict.fromkeys(map(str.casefold, values))}
        for name, values in mapping.require.items()
    }
    for reason, columns in mapping.skip.items():
        for name, values in columns.items():
            rules.setdefault(name, {"*": None, "": None}).update(dict.fromkeys(map(str.casefold, values), reason))
    return {indexes[name]: values for name, values in rules.items() if name in indexes}
