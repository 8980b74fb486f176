"""Settings of the fake external services: rejection rates, latency and injected faults, all changeable at run time.

The simulator derives each random outcome, such as a declined payment, from a hash of the random seed and the request.
The same seed therefore always gives a customer's order the same outcome. Neither the sequence of requests nor the
number of processes affects the outcome.
"""

from hashlib import blake2b
from typing import Annotated, Literal, Self, get_args

from pydantic import BaseModel, ConfigDict, Field, model_validator

Operation = Literal[
    "risk",
    "authorize",
    "capture",
    "void",
    "refund",
    "label",
    "refund_label",
    "hand_over",
    "track",
    "pick",
    "follow",
    "stand_down",
    "ship_unit",
    "notify",
    "inquire",
]
Service = Literal["payments", "carrier", "warehouse", "mail", "risk"]
FaultBeforeExecution = Literal["error_before", "unavailable", "drop_before", "reset", "too_many"]
FaultAfterExecution = Literal["error_after", "drop_after", "garbage", "drip", "huge", "other_amount"]
Fault = FaultBeforeExecution | FaultAfterExecution
Probability = Annotated[float, Field(ge=0, le=1)]
Milliseconds = Annotated[int, Field(ge=0, le=86_400_000_000)]
Seconds = Annotated[float, Field(ge=0, le=1e9)]

FAULTS_BEFORE_EXECUTION: tuple[Fault, ...] = get_args(FaultBeforeExecution)
FAULTS_AFTER_EXECUTION: tuple[Fault, ...] = get_args(FaultAfterExecution)


def random_fraction(seed: int, *subject: object) -> float:
    """Return a deterministic pseudorandom number in [0, 1) for these arguments."""
    text = "\0".join(map(str, (seed, *subject)))
    return int.from_bytes(blake2b(text.encode(), digest_size=7).digest(), "big") / 2**56


class StrictModel(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="forbid")


class Latency(StrictModel):
    """Response delay: `fixed_ms` plus up to `jitter_ms`."""

    fixed_ms: Milliseconds = 0
    jitter_ms: Milliseconds = 0


class Capacity(StrictModel):
    """The requests that a service accepts per second and at once. It responds to further requests with 429."""

    per_s: Annotated[int, Field(ge=1)] | None = None
    concurrent: Annotated[int, Field(ge=1)] | None = None


class Faults(StrictModel):
    """The probability of each fault. The sum is at most 1; the remaining calls are served normally.

    The operation is not executed for `error_before` (500), `unavailable` (503), `drop_before` (connection closed),
    `reset` (TCP reset) and `too_many` (429). It is executed for `error_after` (500), `drop_after`, `garbage` (HTML,
    truncated JSON or invalid HTTP), `drip` (sent byte by byte), `huge` (Content-Length of 1 GB) and `other_amount` (the
    reported amount is one minor unit too high).
    """

    error_before: Probability = 0.0
    unavailable: Probability = 0.0
    drop_before: Probability = 0.0
    reset: Probability = 0.0
    too_many: Probability = 0.0
    error_after: Probability = 0.0
    drop_after: Probability = 0.0
    garbage: Probability = 0.0
    drip: Probability = 0.0
    huge: Probability = 0.0
    other_amount: Probability = 0.0

    @model_validator(mode="after")
    def _validate_total(self) -> Self:
        if sum(getattr(self, fault) for fault in (*FAULTS_BEFORE_EXECUTION, *FAULTS_AFTER_EXECUTION)) > 1 + 1e-9:
            raise ValueError("fault probabilities must sum to at most 1")
        return self

    def pick(self, draw: float) -> Fault | None:
        for fault in (*FAULTS_BEFORE_EXECUTION, *FAULTS_AFTER_EXECUTION):
            draw -= getattr(self, fault)
            if draw < 0:
                return fault
        return None


_NO_FAULTS = Faults()


class Behavior(StrictModel):
    """Simulator settings, given by `--config` at startup or `PUT /control` later. A `*_share` is a probability.

    - `one_capture`: the first capture releases the rest of its authorization, as with many real gateways.
    - `one_use`: a payment method can be charged only once per order, and the gateway reports this.
    - `prepaid_share`: orders that the checkout has charged, so that an authorization returns `captured`.
    - `pending_share`: payment, carrier and warehouse operations that stay `pending` for `pending_ms`.
    - `short_share`: picks with one unit missing.
    - `split_share`: picks of several units, of which one leaves in its own box after half of the pick's time.
    - `corrected_share`: picks whose early boxes have a wrong tracking number until the pick's time is over.
    - `late_rejection_share`, `on_hold_share`: accepted picks that the warehouse rejects or holds instead of finishing.
    - `sample_labels`: return a printable label. The ledger then stores it, including the address.
    - `label_bytes`: return a label file of this size instead, for load tests. It is incompressible and not printable.
    - `drop_offs`: tracking a parcel counts as its handover, even if none was reported.
    - `faults_of_key`: the faults of the requests with an idempotency key, instead of `faults_of` and `faults`.
    """

    review_share: Probability = 0.0
    reject_share: Probability = 0.0
    hard_decline_share: Probability = 0.0
    soft_decline_share: Probability = 0.0
    soft_recovery_share: Probability = 1.0
    refused_refund_share: Probability = 0.0
    refused_label_share: Probability = 0.0
    same_tracking_share: Probability = 0.0
    refused_mail_share: Probability = 0.0
    lost_share: Probability = 0.0
    returned_share: Probability = 0.0
    transit_ms: Milliseconds = 0
    transit_jitter_ms: Milliseconds = 0
    pick_ms: Milliseconds = 0
    pick_jitter_ms: Milliseconds = 0
    short_share: Probability = 0.0
    refused_pick_share: Probability = 0.0
    split_share: Probability = 0.0
    corrected_share: Probability = 0.0
    late_rejection_share: Probability = 0.0
    on_hold_share: Probability = 0.0
    drop_offs: bool = False
    sample_labels: bool = False
    label_bytes: Annotated[int, Field(ge=0, le=750_000)] = 0  # in Base64, this fits a response of 1 MiB
    authorization_ttl_s: Seconds = 7 * 86_400.0
    one_capture: bool = False
    one_use: bool = False
    prepaid_share: Probability = 0.0
    pending_share: Probability = 0.0
    pending_ms: Milliseconds = 60_000
    key_ttl_s: Seconds = 86_400.0
    inquiry_ttl_s: Seconds | None = None
    label_currency: Annotated[str, Field(pattern=r"^[A-Z]{3}$")] = "EUR"
    retry_after_s: Annotated[int, Field(ge=0, le=86_400)] = 1
    drip_interval_ms: Milliseconds = 100
    latency: Latency = Latency()
    latency_of: dict[Operation, Latency] = {}
    faults: Faults = _NO_FAULTS
    faults_of: dict[Operation, Faults] = {}
    faults_of_key: dict[str, Faults] = {}
    capacity_of: dict[Service, Capacity] = {}

    def fault(self, seed: int, operation: Operation, subject: str, attempt: int) -> Fault | None:
        faults = self.faults_of_key.get(subject) or self.faults_of.get(operation, self.faults)
        if faults is _NO_FAULTS:
            return None
        return faults.pick(random_fraction(seed, "fault", operation, subject, attempt))

    def delay_s(self, seed: int, operation: Operation, subject: str) -> float:
        latency = self.latency_of.get(operation, self.latency)
        jitter = latency.jitter_ms * random_fraction(seed, "latency", operation, subject) if latency.jitter_ms else 0
        return (latency.fixed_ms + jitter) / 1000

    def pending_ms_of(self, seed: int, service: str, key: str) -> int:
        """Return how long the operation stays pending, or 0."""
        if not self.pending_share or service not in _ASYNC_SERVICES:
            return 0
        return self.pending_ms if random_fraction(seed, "pending", key) < self.pending_share else 0

    def is_within_key_ttl(self, age_ms: int) -> bool:
        return age_ms < self.key_ttl_s * 1000

    def is_within_lookup_ttl(self, age_ms: int) -> bool:
        """Return whether a status lookup still finds a key of this age. The TTL defaults to `key_ttl_s`."""
        window_s = self.key_ttl_s if self.inquiry_ttl_s is None else self.inquiry_ttl_s
        return age_ms < window_s * 1000


_ASYNC_SERVICES = frozenset({"payments", "carrier", "warehouse"})
