"""The same decision about all dead letters that match, in steps that each end with a page: to go on is to send its form, to stop is not to.

The first steps are small: what goes wrong shows before much of it has happened. How far it is stands in the form, so no process has to
remember it. What dies meanwhile is left alone, as `orderwright dlq` does.
"""

from datetime import datetime

from werkzeug import Request

from orderwright.application.dead_letters import parse_filter
from orderwright.application.ports.dead_letters import DeadLetterState, Filter, Term
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.dead_letters import Verb, person, possible
from orderwright.entrypoints.web.dashboard.forms import choice
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

AT_FIRST, AT_ONCE = 10, 100
REFUSED_SHOWN = 20


def decide(visit: RequestContext) -> Page:
    """One step. The first one wants to be told how many they are."""
    form, review = visit.request.form, visit.desk.review
    verb, who, text = choice(visit.request, "verb", Verb), person(visit), form.get("q", "")
    until = _until(visit.request) or visit.desk.runtime.queries.now()
    chosen = parse_filter(text, now=until, state=DeadLetterState.OPEN)
    if verb not in possible(chosen):
        raise CommandRefused(f"you cannot {verb} letters of this state")
    matching = Filter((*chosen.terms, Term("until", (until,))))
    total = _number(visit.request, "total")
    if "until" not in form:
        total = review.count(matching)
        if _number(visit.request, "count") != total:
            raise CommandRefused(f"these are {total} letters now: type that number, and nothing was done yet")
    before = {name: _number(visit.request, name) for name in ("done", "not_done")}
    limit = min(max(AT_FIRST, sum(before.values())), AT_ONCE)
    found = review.page(matching, after=_number(visit.request, "after"), limit=limit)
    act = {Verb.RETRY: review.retry, Verb.DISCARD: review.discard, Verb.RESTORE: review.restore}[verb]
    outcomes = act([letter.id for letter in found], who) if found else []
    refused = [outcome for outcome in outcomes if not outcome.done]
    so_far = {"done": before["done"] + len(outcomes) - len(refused), "not_done": before["not_done"] + len(refused)}
    data = {
        "verb": verb,
        "q": text,
        "note": form.get("note", ""),
        "until": until.isoformat(),
        "after": found[-1].id if found else 0,
        "total": total,
        **so_far,
        "refused": refused[:REFUSED_SHOWN],
        "is_over": len(found) < limit or sum(so_far.values()) >= total,
    }
    return Page("all_letters.html", data)


def _until(request: Request) -> datetime | None:
    """When the first step was made."""
    if "until" not in request.form:
        return None
    try:
        until = datetime.fromisoformat(request.form["until"])
    except ValueError:
        until = None
    if until is None or until.tzinfo is None:
        raise CommandRefused("the form is incomplete: begin again")
    return until


def _number(request: Request, name: str) -> int:
    text = request.form.get(name, "0").strip()
    if not (text.isascii() and text.isdecimal() and len(text) <= 15):
        raise CommandRefused("must be a number", field=name)
    return int(text)
