"""What services promise whatever they do."""

from collections.abc import Callable

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.runner import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import OutcomeUnknown, Transient, Unavailable
from orderwright.domain.outside import Request

Asked = Callable[[CheckRunner], Request]
"""A new request each time."""


def once(words: str, new: Asked) -> Check:
    """The first answer counts."""

    def keep(trial: CheckRunner) -> None:
        request = new(trial)
        first = trial.ask(request)
        for _ in range(2):
            trial.expect_same(request, first)

    return Check(words, keep)


def inquiry(new: Asked) -> Check:
    """Who lost an answer must be able to find it."""

    def keep(trial: CheckRunner) -> None:
        request = new(trial)
        trial.expect_unknown(request)
        trial.expect_known(request, trial.ask(request))

    return Check("An inquiry tells what became of a key, and that a key never came", keep)


def guard(new: Asked) -> Check:
    """How a service knows us."""

    def keep(trial: CheckRunner) -> None:
        if trial.stranger is None:
            raise CheckSkipped("only a service over HTTP is told a token, and only if service_token is set")
        try:
            answer = trial.stranger.call(new(trial), inquire_first=False)
        except (Unavailable, OutcomeUnknown):
            raise
        except Transient:
            return
        raise CheckFailed("an error (401), since the token was wrong", answer)

    return Check("Whoever has a wrong token is refused", keep)
