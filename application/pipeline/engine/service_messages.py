"""Separate the free text in a service's response from the rest, and put it back for readers of personal data.

The rest is safe for events, jobs, dead letters, circuit breakers, read models and logs: it has only Orderwright's own
words and the service's codes and identifiers. Nothing here depends on what the text says.
"""

from traceback import walk_tb

from msgspec.structs import replace

from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.domain import errors, outside
from orderwright.domain.outside_text import (
    PLACEHOLDER,
    ExplainedPending,
    ExplainedRefusal,
    is_code,
    split_quote,
    with_code,
)
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.jobs import JobKey

MAX_LENGTH = 2_000
_OWN_RISK_REASON = "billed elsewhere"


def separate_message(response: outside.Answer | Exception) -> tuple[outside.Answer | Exception, str]:
    """Return the response with `PLACEHOLDER` in place of free text, and that text as one printable line."""
    texts: list[str] = []
    rest = _clean_error(response, texts) if isinstance(response, Exception) else _clean_answer(response, texts)
    if not texts:
        return rest, ""
    message = "; ".join(filter(None, texts))[:MAX_LENGTH]
    return rest, "".join(char if char.isprintable() else " " for char in message)


def reveal_message(text: str, view: OrderView, job: JobKey, keys: Decryptor) -> str:
    """Return a job's error or refusal with the service's latest message in place of `PLACEHOLDER`."""
    note = view.process.messages.get((job.step, job.part, job.ordinal))
    return text.replace(PLACEHOLDER, keys.decrypt_note(note)) if note else text


def _clean_answer(answer: outside.Answer, texts: list[str]) -> outside.Answer:  # noqa: PLR0911 - one per type
    match answer:
        case outside.RiskVerdict(reasons=reasons) if reasons:
            codes = [_code(reason, texts) for reason in reasons]
            return replace(answer, reasons=tuple(dict.fromkeys(codes)))
        case outside.PaymentDeclined():
            return replace(answer, code=_code(answer.code, texts))
        case outside.PickStatus(status="rejected" | "on_hold"):
            return replace(answer, reason=_code(answer.reason, texts))
        case outside.Refused():
            return outside.Refused(code=_refusal_code(answer, texts))
        case outside.LabelBought(refused_rates=rates) if rates:
            return replace(answer, refused_rates=tuple(_clean_rate(rate, texts) for rate in rates))
        case ExplainedPending():
            reason, quoted = split_quote(answer.reason)
            texts.append(quoted)
            return replace(answer, reason=reason)
        case outside.CustomStepResult(reason=reason) if reason:
            texts.append(reason)
            return replace(answer, reason=PLACEHOLDER)
        case outside.PaymentStates():
            return replace(answer, states={key: _clean_state(state, texts) for key, state in answer.states.items()})
        case outside.LostCalls():
            calls = tuple(replace(call, answer=_clean_answer(call.answer, texts)) for call in answer.calls)
            states = {key: _clean_state(state, texts) for key, state in answer.states.items()}
            reports = {
                number: {pick: _clean_answer(report, texts) for pick, report in by_pick.items()}
                for number, by_pick in answer.reports.items()
            }
            return replace(answer, calls=calls, states=states, reports=reports)
        case _:
            return answer


def _clean_rate(rate: outside.RefusedRate, texts: list[str]) -> outside.RefusedRate:
    if rate.message:
        texts.append(f"{rate.service}: {rate.message}")
    return replace(rate, code=_code(rate.code, texts), message="")


def _clean_state(state: outside.PaymentState, texts: list[str]) -> outside.PaymentState:
    return replace(
        state,
        refunds=tuple(replace(refund, code=_code(refund.code, texts)) for refund in state.refunds),
        disputes=tuple(replace(dispute, reason=_code(dispute.reason, texts)) for dispute in state.disputes),
        fraud_alerts=tuple(replace(alert, reason=_code(alert.reason, texts)) for alert in state.fraud_alerts),
    )


def _refusal_code(refusal: outside.Refused, texts: list[str]) -> str:
    if isinstance(refusal, ExplainedRefusal) or refusal.code.startswith(outside.MISSING_DATA):
        code, quoted = split_quote(refusal.code)
        texts.append(quoted)
        return code
    prefix = outside.LABEL_UNAVAILABLE if refusal.code.startswith(outside.LABEL_UNAVAILABLE) else ""
    return prefix + _code(refusal.code.removeprefix(prefix), texts)


def _code(text: str, texts: list[str]) -> str:
    if is_code(text) or text == _OWN_RISK_REASON:
        return text
    texts.append(text)
    return PLACEHOLDER


def _clean_error(error: Exception, texts: list[str]) -> Exception:
    """Return an error that the worker classifies like `error`. Of an error from other code, only its code is kept."""
    own, quoted = split_quote(str(error)) if _is_own(error) else (PLACEHOLDER, str(error))
    if not _is_own(error) and (code := errors.adapter_code(error)):
        own = with_code(_code(code, texts), own)
    elif not quoted:
        return error
    texts.append(quoted)
    if isinstance(error, errors.OrderwrightError):
        public_classes = (base for base in type(error).__mro__ if base.__module__ == errors.__name__)
        kind = type(error) if _is_own(error) else next(public_classes)
        clean: Exception = Exception.__new__(kind, own)
        vars(clean).update(vars(error), reason=own)
        return clean.with_traceback(error.__traceback__)
    # Another class may build its text from any attribute, so only its name is kept.
    substitute: Exception = type(type(error).__name__, (Exception,), {})(own)
    return substitute.with_traceback(error.__traceback__)


def _is_own(error: Exception) -> bool:
    """Return whether Orderwright's code raised the error on purpose. A custom adapter raises the same classes."""
    modules = [frame.f_globals.get("__name__", "") for frame, _ in walk_tb(error.__traceback__)]
    return isinstance(error, errors.OrderwrightError) and bool(modules) and modules[-1].startswith("orderwright.")
