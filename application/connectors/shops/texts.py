"""Apply the lines' texts, the note and the gift message that changed in the connected shop.

A read has a keyed hash of each text that differs from the order as imported. A text has changed if its hash differs from
that of the last read, so an operator's text stays until the shop changes that same text.
"""

from collections import defaultdict
from collections.abc import Mapping
from unicodedata import normalize

from orderwright.application.back_office.orders.change_texts import ChangeTexts, unshipped_units, with_pending_lines
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.conversion import describe_refusal
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.line_matching import shop_line_id
from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.domain.bundles import as_ordered
from orderwright.domain.order.texts import text_lines
from orderwright.domain.personal import Person
from orderwright.domain.process.shops.changes import can_still_ship

_LINE = "line:"  # followed by the shop's ID of the line; the names of the hashes are stored
_NOTE = "order_note"
_GIFT_MESSAGE = "gift_message"


def follow_texts(
    draft: Draft, order: OrderSnapshot, submission: OrderSubmission, original: Person, *, reports_shipped: bool
) -> tuple[tuple[str, str], ...]:
    """Apply the shop's texts, and return their hashes by name. `reports_shipped` reports a change that is too late."""
    last = dict(draft.last_read.texts)
    differing = _differing_texts(draft, order, submission, original)
    hashes = {name: draft.hash(_words(text)) for name, text in differing.items()}
    changed = {name for name in hashes.keys() | last.keys() if hashes.get(name) != last.get(name)}

    unshipped = _unshipped_lines(draft)
    without_own_text = _edited_lines_without_own_text(draft)
    lines: dict[int, str] = {}
    for line in submission.lines:
        line_id = line.line_id or ""
        numbers = unshipped[line_id]
        targets = numbers if _LINE + line_id in changed else without_own_text.intersection(numbers)
        lines.update(dict.fromkeys(targets, differing.get(_LINE + line_id, line.text or "")))
    own_texts = {_NOTE: submission.note or "", _GIFT_MESSAGE: submission.gift_message or ""}
    fields = {name: text for name, text in own_texts.items() if name in changed}
    if (lines or fields) and can_still_ship(draft.view):
        refusal = draft.run(ChangeTexts, lines=lines, **fields)
        if refusal:
            description = f"a text changed in the shop, but {describe_refusal(refusal)}"
            cause = f"text-refused:{draft.hash(sorted(hashes.items()))}"
            is_changed_back = changed and draft.has_conflict(cause, description)
            draft.conflict(description, once_per="" if is_changed_back else cause)
    if reports_shipped and not draft.last_read.is_finished:
        _report_shipped_lines(draft, submission, changed, last)
    return tuple(sorted(hashes.items()))


def _differing_texts(
    draft: Draft, order: OrderSnapshot, submission: OrderSubmission, original: Person
) -> dict[str, str]:
    """Return the shop's texts that differ from the imported ones, by name.

    An order from a file can have texts that the connector does not read. Their absence in the shop is no difference.
    """
    imported = _imported_texts(draft, original)
    with_variant = {line.line_id: line.text_with_variant for line in order.exported.amounts().lines}
    differing = {}
    for line in submission.lines:
        line_id = line.line_id or ""
        same_texts = (_words(line.text), _words(with_variant.get(line_id) or line.text))
        original_text = imported.get(line_id, "")
        if _words(original_text) not in same_texts:
            differing[_LINE + line_id] = _complete_text(line.text or "", with_variant.get(line_id, ""), original_text)
    if _words(submission.note) != _words(original.note):
        differing[_NOTE] = submission.note or ""
    if submission.gift_message and _words(submission.gift_message) != _words(original.gift_message):
        differing[_GIFT_MESSAGE] = submission.gift_message
    return differing


def _complete_text(text: str, with_variant: str, imported: str) -> str:
    """Return the text with the variant's options if it otherwise lacks an imported entry that the shop still has.

    The import recognizes a variant's option by its value. Once staff edit that option, it can mistake another entry.
    """
    omitted = set(with_variant.split("; ")) - set(text.split("; "))
    return with_variant if with_variant and imported and omitted.intersection(imported.split("; ")) else text


def _imported_texts(draft: Draft, original: Person) -> dict[str, str]:
    """Return the text of each line that was imported with the shop's ID, by that ID."""
    as_imported = draft.view.order.original or draft.view.placed
    texts = dict(original.line_texts)
    return {line.line_id: texts.get(line.number, "") for line in as_imported.ordered_lines() if line.line_id}


def _unshipped_lines(draft: Draft) -> dict[str, list[int]]:
    """Return the numbers of the lines that can still ship, by the ID of the shop's line."""
    placed = with_pending_lines(draft.view)
    lines = placed.lines_by_number()
    numbers = defaultdict[str, list[int]](list)
    for units in as_ordered(placed.bundles, unshipped_units(draft.view)):
        if line_id := shop_line_id(lines[units.line], draft.line_ids):
            numbers[line_id].append(units.line)
    return numbers


def _edited_lines_without_own_text(draft: Draft) -> set[int]:
    """Return the lines that an edit appended and whose text nobody has set. They take that of the shop's line."""
    placed = draft.view.placed
    key_of = text_lines(placed)
    changed_keys = {key for change in draft.view.order.text_changes for key in change.lines}
    return {line.number for line in placed.ordered_lines() if line.edit and key_of[line.number] not in changed_keys}


def _report_shipped_lines(
    draft: Draft, submission: OrderSubmission, changed: set[str], last: Mapping[str, str]
) -> None:
    """Report the units that left with an old text. Only a line whose earlier text in the shop is known counts."""
    shipped = draft.shipped()
    as_imported = draft.view.order.original or draft.view.placed
    known = {_LINE + line.line_id for line in as_imported.ordered_lines()} | last.keys()
    for line in submission.lines:
        line_id = line.line_id or ""
        if shipped[line_id] and _LINE + line_id in changed & known:
            draft.conflict(f"the text of {line.sku} changed in the shop, but {shipped[line_id]} had already shipped")


def _words(text: str | None) -> list[str]:
    return normalize("NFC", text or "").split()
