"""Dead letters: by cause, each with what a retry would do, and what is decided about one."""

from collections.abc import Sequence
from enum import StrEnum

from orderwright.application.dead_letters import Outcome, parse_filter
from orderwright.application.dead_letters.decision import Operator
from orderwright.application.dead_letters.dry_run import DryRunResult
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState, Filter, Term
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.web.dashboard.forms import because
from orderwright.entrypoints.web.dashboard.labels import STEPS
from orderwright.entrypoints.web.dashboard.request_context import Done, Page, RequestContext
from orderwright.entrypoints.web.dashboard.roles import Role

SHOWN = 25
BODY_SHOWN = 4_000


class Verb(StrEnum):
    """What is done about many letters."""

    RETRY = "retry"
    DISCARD = "discard"
    RESTORE = "restore"


_VERBS = {DeadLetterState.OPEN: (Verb.RETRY, Verb.DISCARD), DeadLetterState.DISCARDED: (Verb.RESTORE,)}


def possible(wanted: Filter) -> Sequence[Verb]:
    """What can be done about all that match: none, unless they are all open, or all discarded."""
    match [term for term in wanted.terms if term.field == "state"]:
        case [Term(values=(str(state),), negated=False)]:
            return _VERBS.get(DeadLetterState(state), ())
        case _:
            return ()


def listed(visit: RequestContext) -> Page:
    """The groups that match, and the newest letters; open ones, unless the filter names a state."""
    review, text = visit.desk.review, visit.asked("q") or ""
    wanted = parse_filter(text, now=visit.desk.runtime.queries.now(), state=DeadLetterState.OPEN)
    before = visit.asked("before") or ""
    found = review.page(wanted, after=int(before) if before.isdecimal() else 0, limit=SHOWN, newest=True)
    outlooks = {one.letter: one for one in review.foresee([letter.id for letter in found])}
    data = {
        "q": text,
        "groups": review.groups(wanted, limit=SHOWN),
        "letters": [(letter, outlooks.get(letter.id)) for letter in found],
        "total": review.count(wanted),
        "verbs": possible(wanted),
        "before": found[-1].id if len(found) == SHOWN else None,
    }
    return Page("letters.html", data)


def shown(visit: RequestContext, letter_id: int) -> Page:
    """One letter; what is in a message only if he may see it and has asked."""
    is_open = visit.asked("open") is not None
    if is_open and not visit.may(Role.OPERATE):
        raise CommandRefused("you may not open personal data")
    detail = visit.desk.runtime.queries.dead_letter.get(letter_id, personal_data=is_open)
    letter, foreseen = detail.record, detail.retry
    if is_open:
        visit.desk.users.note_openings(visit.visitor.by, [f"dead letter {letter_id}"])
    is_unknown = detail.resolution == "unknown_outcome"
    data = {
        "letter": letter,
        "foreseen": foreseen,
        "outlook": _outlook(letter, foreseen),
        "history": detail.history,
        "is_open": is_open,
        "body": (letter.body or b"")[:BODY_SHOWN].decode("utf-8", "backslashreplace") if is_open else "",
        "is_unknown": is_unknown,
        "is_refund": detail.resolution == "refused_refund",
        "asked": detail.advice.splitlines()[:1] if is_unknown else [],
        "can_be_taken": is_unknown and letter.run is not None and letter.run.step is Step.AUTHORIZE,
    }
    return Page("letter.html", data)


def retry(visit: RequestContext, letter_id: int) -> Done:
    """Give it back to its order, or to its queue."""
    return _decided(visit.desk.review.retry([letter_id], person(visit))[0])


def discard(visit: RequestContext, letter_id: int) -> Done:
    """Nothing is done about it."""
    return _decided(visit.desk.review.discard([letter_id], person(visit))[0])


def restore(visit: RequestContext, letter_id: int) -> Done:
    """Take that back."""
    return _decided(visit.desk.review.restore([letter_id], person(visit))[0])


def conclude(visit: RequestContext, letter_id: int) -> Done:
    """Say what became of an operation of unknown outcome."""
    form = visit.request.form
    happened = {"yes": True, "no": False}.get(form.get("happened", ""))
    if happened is None:
        raise CommandRefused("say whether it happened")
    reference = form.get("reference", "").strip() if happened else ""
    taken = happened and "taken" in form
    return _decided(visit.desk.review.conclude(letter_id, happened, reference, person(visit), taken=taken))


def person(visit: RequestContext) -> Operator:
    """Who decides, and why."""
    return Operator(by=visit.visitor.by, reason=because(visit.request))


def _outlook(letter: DeadLetterRecord, foreseen: DryRunResult) -> str:
    """What a retry would do, for somebody who does not know how requests are called."""
    if letter.run is None or not foreseen.would_run:
        return foreseen.outlook
    step = STEPS[letter.run.step]
    if not foreseen.request:
        return f"would {step}, without asking anybody"
    if not foreseen.acts:
        return f"would only ask what became of the last try to {step}: the other side may not know it any more"
    if foreseen.inquires_first:
        return f"would ask first what became of the last try to {step}, and try again only if nothing did"
    return f"would try again to {step}"


def _decided(outcome: Outcome) -> Done:
    if not outcome.done:
        raise CommandRefused(f"letter {outcome.letter}: {outcome.words}")
    return Done(f"Letter {outcome.letter}: {outcome.words}", "letter", {"letter_id": outcome.letter})
