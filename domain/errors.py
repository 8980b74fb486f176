"""Exception hierarchy. The exception class determines how a worker handles the failure.

- `CommandRefused`: a business rejection, never retried.
- `VersionConflict`: another process wrote first, so reload the events and run the command again.
- `Transient`: retry later, using up one of the job's attempts. `Unavailable` means that the request had no effect.
  `OutcomeUnknown` means that the worker must first ask the external service whether the request succeeded.
- `RateLimited`, `BreakerOpen`, `StepPaused`: not the fault of this job, so no attempt is used up.
- `Poison`: a permanent failure.
- `Misconfigured`: stop the process.
"""

from dataclasses import dataclass


class OrderwrightError(Exception):
    """Base class of all Orderwright exceptions."""


class CommandRefused(OrderwrightError):
    """A business rule rejected the command. Retrying it unchanged does not help.

    `reason` explains the rejection. `field` names the invalid input, if there is one.
    """

    def __init__(self, reason: str, *, field: str | None = None) -> None:
        self.reason = reason
        self.field = field
        super().__init__(f"{field}: {reason}" if field else reason)


class NotFound(CommandRefused):
    """The order, parcel or other object does not exist."""


class PermissionDenied(OrderwrightError):
    """The API token is invalid or revoked, or lacks the scope that the call needs."""


class VersionConflict(OrderwrightError):
    """Another writer appended to the stream first. Reload the stream and decide again."""

    def __init__(self, stream: str, *, expected: int, current: int) -> None:
        self.stream = stream
        self.expected = expected
        self.current = current
        super().__init__(f"{stream}: expected version {expected}, found {current}")


class Transient(OrderwrightError):
    """A temporary failure that uses up one attempt. `retry_after_s` is the requested retry delay, if any."""

    def __init__(self, reason: str, *, retry_after_s: float | None = None) -> None:
        self.reason = reason
        self.retry_after_s = retry_after_s
        super().__init__(reason)


class Unavailable(Transient):
    """The request definitely did not reach the service, so it had no effect."""


class BreakerOpen(Unavailable):
    """The request was not sent because the service's circuit breaker is open."""

    def __init__(self, dependency: str, *, retry_after_s: float | None = None) -> None:
        self.dependency = dependency
        super().__init__(f"the circuit breaker for {dependency} is open", retry_after_s=retry_after_s)


class StepPaused(Unavailable):
    """The request was not sent because an operator paused this step."""

    def __init__(self, step: str) -> None:
        self.step = step
        super().__init__(f"the step {step} is paused")


class RateLimited(Transient):
    """The service rejected the request with a rate limit, without processing it. Workers back off."""


class OutcomeUnknown(Transient):
    """The service may have processed the request. Look up its status by idempotency key before retrying.

    `remembered` means that the service replayed its cached response for this key, so the error does not indicate an
    outage. `may_duplicate` means that the service has neither lookups nor idempotency keys (SMTP), so the worker
    repeats the request at most once.
    """

    def __init__(
        self, reason: str, *, retry_after_s: float | None = None, remembered: bool = False, may_duplicate: bool = False
    ) -> None:
        self.may_duplicate = may_duplicate
        self.remembered = remembered
        super().__init__(reason, retry_after_s=retry_after_s)


class StoreUnavailable(Transient):
    """The database is unreachable or did not respond."""


class IntakeClosed(Transient):
    """An operator has temporarily closed order intake. The order was not stored."""

    def __init__(self) -> None:
        super().__init__("order intake is closed (setting intake_open); nothing was stored, submit again later")


class BrokerUnavailable(Transient):
    """The message broker did not accept or confirm the messages."""


class Poison(OrderwrightError):
    """A permanent failure. The run or message goes to the dead-letter queue for an operator to review."""


class KeyExpired(Poison):
    """The service has no record of an idempotency key that may have expired, so the outcome cannot be determined."""


class Incident(Poison):
    """The service's result contradicts the request, for example in the amount. An operator must investigate."""


@dataclass
class UndecodableMessage(Poison):
    """A message body could not be decoded."""

    reason: str

    def __str__(self) -> str:
        return self.reason


@dataclass
class UnknownEvent(Poison):
    """A stored event has a type or schema version that this release does not support."""

    type: str
    schema: int

    def __str__(self) -> str:
        return f"event type {self.type!r} (schema {self.schema}) is unknown to this version"


class Misconfigured(OrderwrightError):
    """The process cannot run with this configuration. The message says what to change."""
