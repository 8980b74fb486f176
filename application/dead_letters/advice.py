"""What a person is told about a letter besides its columns: what was decided before, and what can be done now, in plain words."""

from orderwright.application.dead_letters.decision import DecisionContext
from orderwright.application.ports.dead_letters import DeadLetterRecord
from orderwright.application.ports.store import Reader, RecordedEvent
from orderwright.domain import process as processes
from orderwright.domain.amounts import money
from orderwright.domain.dead_letters import DeadLetterEvent, letter_stream
from orderwright.domain.keys import decode_id, in_a_shell
from orderwright.domain.process import StepDiscarded, StepRestored, StepRetried, steps
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps.definitions import DEFINITIONS, ManualResolution
from orderwright.domain.process.steps.manual_resolution import refused_refund


def history_of(store: Reader, letter: DeadLetterRecord) -> list[RecordedEvent]:
    """Decisions about a letter: on its own stream, and of its run on the process stream."""
    found = list(store.read({letter_stream(letter.id): 0}))
    run = letter.run
    if run is not None:
        found += [
            recorded
            for recorded in store.read({processes.process_stream(run.order_id): 0})
            if isinstance(recorded.event, (StepRetried, StepDiscarded, StepRestored))
            and (recorded.event.step, recorded.event.part, recorded.event.ordinal) == run[1:]
        ]
    return [recorded for recorded in found if isinstance(recorded.event, (*_DECISIONS,))]


_DECISIONS = (StepRetried, StepDiscarded, StepRestored, *DeadLetterEvent.__args__)


def advice(letter: DeadLetterRecord, sight: DecisionContext) -> str:
    """Both possibilities of an unknown outcome, and what to do; or the ways that are open."""
    if letter.run is None:
        return (_ERASED if letter.is_erased else _MESSAGE if letter.is_whole else _CUT).format(id=letter.id)
    view = sight.orders[letter.run.order_id].view
    if view.order.placed is None:
        return _NO_ORDER.format(id=letter.id)
    if refused_refund(view, letter.run):
        return _REFUND.format(id=letter.id)
    manual = DEFINITIONS[letter.run.step].manual
    if manual and steps.can_conclude(view, letter.run):
        return _unknown(letter, letter.run, view, manual)
    return _RUN.format(id=letter.id, order=in_a_shell(letter.run.order_id))


def _unknown(letter: DeadLetterRecord, run: RunKey, view: OrderView, manual: ManualResolution) -> str:
    asked = view.payment.open
    about = f" of {money(asked.amount)}" if asked and asked.amount else ""
    key = f" It was asked under the key {asked.key}." if asked else ""
    return _UNKNOWN.format(
        id=letter.id,
        order=decode_id(run.order_id),
        step=run.step.value,
        about=about,
        key=key,
        did=manual.if_happened,
        did_not=manual.if_not,
        taken=_TAKEN if run.step is Step.AUTHORIZE else "",
    )


_TAKEN = """  If your checkout has taken the money at once, add --taken.
"""
_UNKNOWN = """Nobody knows whether the {step}{about} of order {order} happened: it was asked for, and there is no answer that can be believed.{key}
- If it did happen, {did}. Look it up at the other side, and record it:
    orderwright dlq conclude {id} --happened --reference <what the other side calls it> --reason <how you know>
{taken}- If it did not, {did_not}. Record that; it may then begin again, under a new key:
    orderwright dlq conclude {id} --did-not-happen --reason <how you know>
- If you cannot tell, a retry asks the other side by the key first, and acts only if it knows nothing of it:
    orderwright dlq retry {id} --reason <why now>
Nothing new of this order begins until then; other orders go on."""
_REFUND = """The customer still waits for this money. Ask the gateway again, under a new key:
    orderwright dlq retry {id} --reason <what changed>
If you gave it back in another way, such as a bank transfer, record that:
    orderwright dlq conclude {id} --happened --reference <the transfer> --reason <how you know>
All else of the order goes on."""
_RUN = """Mend the cause, then: orderwright dlq retry {id} --reason <what changed>
If it can never work: orderwright dlq discard {id} --reason <why>, and cancel the order: orderwright orders cancel {order}"""
_NO_ORDER = "There is no such order, so nothing can be retried: orderwright dlq discard {id} --reason <why>"
_ERASED = """A person in it was forgotten, and what it said was erased: orderwright dlq discard {id} --reason <why>"""
_CUT = """Only its beginning was kept, so ask the sender to submit it again. Then: orderwright dlq discard {id} --reason <why>"""
_MESSAGE = """As it is: orderwright dlq retry {id} --reason <what changed>
With another body: orderwright dlq edit {id} --reason <what is corrected>
Not at all: orderwright dlq discard {id} --reason <why>"""
