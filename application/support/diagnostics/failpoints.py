"""Fault injection: named fail points at which a test can crash, delay or disrupt the process.

    reach("after_call_before_commit", order_id)         # costs one None check unless rules are configured

ORDERWRIGHT_FAILPOINTS holds a comma-separated list of rules. The variable is ignored unless the process runs in test
mode (`--test-mode` or ORDERWRIGHT_TEST_MODE=1).

    POINT:ACTION[@WHEN][;OPTION...]           after_call_before_commit:kill@5%;seed=7,before_renew:raise@2

    kill            send SIGKILL to this process        @3          on the third hit only
    raise           raise an unexpected exception       @3+         from the third hit on
    sleep(SECONDS)  block this thread                   @5%         on a random 5% of hits
    spin(SECONDS)   busy-loop in this thread            @key=A-7    on every hit for this order
    hang            block this thread forever           (none)      on every hit
    drop-response   simulate a lost response
    dup             duplicate every message             ;times=2    at most twice per process
    lose            drop messages silently              ;seed=7     seed for random choices
    reorder(N)      hold back half of the messages, at most N, and shuffle them with later ones

`dup`, `reorder` and `lose` apply only to points that handle messages. If the process exits while `reorder` is holding
messages back, those messages are lost. No job is lost, because the messages only notify workers of jobs that are
already in the database.

If ORDERWRIGHT_FAILPOINTS_LOG names a file, the process logs there each fail point that it reaches and each rule that
fires. The process writes the log entry before it runs the action, so a test can count injected faults even after a
crash.
"""

import os
import re
import signal
import threading
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, TypeVar

from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain.errors import Misconfigured, OutcomeUnknown

T = TypeVar("T")

TEST_MODE = "ORDERWRIGHT_TEST_MODE"
PLAN = "ORDERWRIGHT_FAILPOINTS"
LOG = "ORDERWRIGHT_FAILPOINTS_LOG"

POINTS: Mapping[str, str] = {
    # Step worker
    "before_claim": "wake-up received, no jobs claimed",
    "after_claim_before_ack": "claim committed, wake-ups not acknowledged",
    "after_ack": "wake-ups acknowledged, no job started",
    "after_sweep": "jobs claimed by polling, without a wake-up",
    "before_load": "about to load the orders of a batch",
    "before_turn": "about to process one order of a batch (key: order)",
    "in_turn": "deciding one job of an order (key: order)",
    "before_append": "batch decided, nothing written",
    "in_stock_transaction": "stock locked, nothing written",
    "before_stock_commit": "stock and orders written, not committed",
    "after_append_before_calls": "start of the calls recorded, no external service called",
    "before_call": "about to call an external service (key: order)",
    "after_call_before_commit": "external response received, not stored (key: order)",
    "after_label_purchase": "label bought, purchase and file not stored (key: order)",
    "before_step_run": "about to call a custom step (key: order)",
    "after_step_run": "custom step called, result not stored (key: order)",
    "before_step_undo": "about to undo a custom step (key: order)",
    "after_step_undo": "custom step undone, result not stored (key: order)",
    "before_announce": "committed, wake-ups for the next steps not sent",
    "before_disown": "about to release jobs after an ambiguous database response",
    "before_register": "about to register as a lease owner",
    "before_renew": "about to renew the lease",
    "after_renew": "lease renewed",
    "before_release": "drained, jobs not released",
    # Event store
    "before_store_append": "connection acquired, statement not sent",
    "after_store_append": "statement committed, result not processed",
    "holding_connection": "connection acquired from the pool",
    # Relay and dead-letter consumer
    "before_orphans": "about to requeue the jobs of dead workers",
    "after_wake_before_publish": "wake-ups marked as sent, not published",
    "after_publish_before_next": "wake-ups published, next poll not started",
    "before_bury": "dead letter received, not stored",
    "after_bury_before_ack": "dead letter stored, not acknowledged",
    # Intake and commands
    "before_accept": "orders parsed, not stored",
    "after_accept_before_announce": "orders stored, wake-ups not sent",
    "after_accept_before_reply": "orders from the broker stored, reply not sent",
    "before_reply": "replies encoded, not sent",
    "after_reply_before_ack": "reply sent, message not acknowledged",
    "after_outbox_lock": "outbox rows locked, orders not stored",
    "before_outbox_commit": "orders and dead letters stored, outbox rows not committed",
    "before_command": "operator command decided, nothing written",
    # Broker
    "before_publish": "about to publish messages (supports dup, reorder and lose)",
    "after_publish": "messages confirmed",
    "consuming": "one iteration of the consumer loop",
    # Read models
    "projector_began": "iteration started, no events applied",
    "before_checkpoint": "batch applied, checkpoint not advanced",
    "before_projector_commit": "rows and checkpoint written, not committed",
    "filling": "one batch of a rebuild applied",
    "before_switch": "rebuild complete, old read model still in use",
    "before_switch_commit": "new read model swapped in, not committed",
    # Webhook sender
    "before_webhook_enqueue": "events read, deliveries not stored",
    "after_webhook_enqueue": "deliveries stored, checkpoint not advanced",
    "before_webhook_send": "about to send one webhook",
    "after_webhook_send": "responses received, not stored",
    "after_webhook_dead_letter": "dead letter stored, delivery still pending",
    "after_webhook_record": "responses stored, next batch not started",
    # Schema and job queue
    "before_migration": "about to apply a migration",
    "before_migration_commit": "migration applied, not committed",
    "rebuilding_work": "one batch of orders scanned for missing jobs",
}

_RULE = re.compile(
    r"(?P<point>[a-z_]+):(?P<action>[a-z-]+)(?:\((?P<argument>[\d.]+)\))?(?:@(?P<when>[^;,]+))?(?P<options>(?:;\w+=\d+)*)"
)
_ACTIONS = frozenset({"kill", "raise", "sleep", "spin", "hang", "drop-response", "dup", "reorder", "lose"})


class InjectedFault(Exception):
    """Raised by a fail point. Production code has no specific handler for it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A fault injection rule. `nth=0` matches every hit, and an empty `key` matches every order."""

    point: str
    action: str
    argument: float = 0.0
    nth: int = 0
    onwards: bool = False
    share: float = 1.0
    key: str = ""
    seed: int = 0
    times: int = 0


class Plan:
    """The active rules of a process and their hit counts. Thread-safe."""

    def __init__(self, rules: Sequence[Rule], log: str = "") -> None:
        self._rules = list(rules)
        self._lock = threading.Lock()
        self._reached: Counter[str] = Counter()
        self._fired: Counter[int] = Counter()
        # Seed with the PID, or a restarted process would always crash at the same hit.
        self._rngs = [Random(f"{rule.seed} {rule.point} {os.getpid()}") for rule in rules]
        self._delayed: list[Any] = []
        self._log = os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644) if log else -1

    def reach(self, point: str, key: str) -> None:
        for rule in self._fire(point, key):
            _run_action(rule)

    def passing(self, point: str, messages: Sequence[T]) -> Sequence[T]:
        outgoing = list(messages)
        for rule in self._fire(point, ""):
            if rule.action == "dup":
                outgoing += outgoing
            elif rule.action == "lose":
                outgoing = []
            elif rule.action == "reorder":
                outgoing = self._reorder(outgoing, int(rule.argument), self._rngs[self._rules.index(rule)])
            else:
                _run_action(rule)
        return outgoing

    def _reorder(self, messages: list[T], size: int, rng: Random) -> list[T]:
        with self._lock:
            pool: list[T] = [*self._delayed, *messages]
            rng.shuffle(pool)
            held_back = min(size, len(pool) // 2)
            self._delayed = list(pool[:held_back])
            return pool[held_back:]

    def _fire(self, point: str, key: str) -> list[Rule]:
        with self._lock:
            self._reached[point] += 1
            if self._reached[point] == 1:
                self._write(f"reached {point}")
            fired = [n for n, rule in enumerate(self._rules) if rule.point == point and self._should_fire(n, key)]
            for number in fired:
                self._fired[number] += 1
                self._write(f"fired {point} {self._rules[number].action} {key}")
        return [self._rules[number] for number in fired]

    def _should_fire(self, number: int, key: str) -> bool:
        rule, hit_count = self._rules[number], self._reached[self._rules[number].point]
        if (rule.key and rule.key != key) or (rule.times and self._fired[number] >= rule.times):
            return False
        if rule.nth and not (hit_count == rule.nth or (rule.onwards and hit_count > rule.nth)):
            return False
        return rule.share >= 1 or self._rngs[number].random() < rule.share

    def _write(self, line: str) -> None:
        if self._log >= 0:
            os.write(self._log, f"{line}\n".encode())


_plan: Plan | None = None


def reach(point: str, key: str = "") -> None:
    """Run any faults configured for this point. Does nothing outside test mode."""
    if _plan is not None:
        _plan.reach(point, key)


def passing(point: str, messages: Sequence[T]) -> Sequence[T]:
    """Run any faults configured for this point and return the messages, possibly duplicated, reordered or dropped."""
    return messages if _plan is None else _plan.passing(point, messages)


def arm(environment: Mapping[str, str]) -> bool:
    """Activate the configured plan in test mode; return whether it was. Raises `Misconfigured` if it is invalid."""
    global _plan  # noqa: PLW0603 - one plan per process, and `reach` must cost a single lookup
    if environment.get(TEST_MODE) != "1" or not environment.get(PLAN):
        return False
    _plan = Plan(read_plan(environment[PLAN]), environment.get(LOG, ""))
    return True


def read_plan(text: str) -> list[Rule]:
    """Parse a plan into rules. The plan `none` injects no faults and only logs the points reached."""
    return [_parse_rule(part.strip()) for part in text.split(",") if part.strip() not in {"", "none"}]


def _parse_rule(text: str) -> Rule:
    parsed = _RULE.fullmatch(text)
    if parsed is None:
        raise Misconfigured(f"{PLAN}: cannot parse {text!r}; use POINT:ACTION[@WHEN][;OPTION=N]")
    if parsed["point"] not in POINTS:
        raise Misconfigured(f"{PLAN}: unknown fail point {parsed['point']!r}")
    if parsed["action"] not in _ACTIONS:
        raise Misconfigured(f"{PLAN}: unknown action {parsed['action']!r}; use one of {', '.join(sorted(_ACTIONS))}")
    options = {name: int(value) for name, value in re.findall(r";(\w+)=(\d+)", parsed["options"])}
    if unknown := options.keys() - {"seed", "times"}:
        raise Misconfigured(f"{PLAN}: unknown option {min(unknown)!r}; use `seed` or `times`")
    when, argument = _parse_trigger(parsed["when"] or ""), float(parsed["argument"] or 0)
    return Rule(point=parsed["point"], action=parsed["action"], argument=argument, **when, **options)  # type: ignore[arg-type]


def _parse_trigger(text: str) -> dict[str, object]:
    if not text:
        return {}
    if text.startswith("key="):
        return {"key": text.removeprefix("key=")}
    try:
        if text.endswith("%"):
            return {"share": float(text[:-1]) / 100}
        return {"nth": int(text.rstrip("+")), "onwards": text.endswith("+")}
    except ValueError:
        raise Misconfigured(f"{PLAN}: cannot parse @{text}; use @3, @3+, @5% or @key=ORDER") from None


def _run_action(rule: Rule) -> None:
    match rule.action:
        case "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        case "sleep":
            run_blocking(lambda: time.sleep(rule.argument))
        case "spin":
            until = time.monotonic() + rule.argument
            while time.monotonic() < until:
                pass
        case "hang":
            run_blocking(threading.Event().wait)
        case "drop-response":
            raise OutcomeUnknown(f"the response was lost at {rule.point}")
        case _:
            raise InjectedFault(f"fail point {rule.point}")
