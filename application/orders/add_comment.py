"""The command with which staff comment on an order in the dashboard."""

from dataclasses import dataclass

from orderwright.application.commands.command import CommandContext, OrderCommand, Transition
from orderwright.application.submission import parse_note
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import CommentAdded, OrderView, process_stream
from orderwright.domain.process.core.context import Changes


@dataclass(frozen=True, kw_only=True)
class AddComment(OrderCommand):
    """Add a comment to an order in any state. The comment does not affect how the order is processed."""

    operation = "comment"
    records = (CommentAdded,)
    explanations = ()

    note: str

    def validate(self) -> dict[str, object]:
        note = parse_note(self.note).strip()
        if not note:
            raise CommandRefused("the comment is empty; enter its text", field="note")
        return {"note": note}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        note = context.encrypt(view, self.note)
        if context.key_store and context.decrypt(note) is None:
            raise CommandRefused("the customer's personal data was erased, so this order cannot store comments")
        return ((process_stream(view.order_id), (CommentAdded(by=context.actor, note=note, at=context.now),)),)

    def matches(self, earlier: Transition, context: CommandContext) -> bool:
        return context.decrypt(earlier.find(CommentAdded)[0].note) == self.note
