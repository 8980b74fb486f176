"""Calls to the outside, made side by side by a bounded number of callers for each dependency (`workers.step_worker.call_pools`).

A slow dependency uses up its own callers and nobody else's (a bulkhead). Answers and errors go to one mailbox as they come; before
and after each call the breaker is asked and told. A world that answers without waiting (the in-process one) is called on the spot:
callers would only cost.

Every call has a deadline of its own in the world that makes it. Should one not come back all the same, its caller is written off
after `limit_s`: the run is answered with `OutcomeUnknown`, another caller takes the place, and what the lost one brings later is
nobody's. A dependency that swallows too many callers ends the process, and so does a strand that lets no other go on: it cannot work like
this, and a fresh one can.
"""

import time
from collections import deque
from collections.abc import Callable
from typing import Protocol

import structlog

from orderwright.application.breakers.interfaces import AllClosed, Gate
from orderwright.application.engine.order_runner import Call
from orderwright.application.support.failpoints import reach
from orderwright.application.support.greenlets import GreenletScheduler
from orderwright.domain.errors import OutcomeUnknown, StepPaused, Unavailable
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process.runs import Run, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.workers.step_worker.call_pools import Caller, CallPool, GreenletCallPool, HandedOver, ThreadCallPool

log = structlog.get_logger()

LOST_FOR_EACH = 4  # callers written off for each that is wanted
LOOK_S = 0.5
SPOT_S = 0.5


class World(Protocol):
    """The outside as one callable object."""

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer: ...


class CallsNeverEnd(Exception):
    """So many calls did not come back that this process has nobody for a dependency any more."""


Deliver = Callable[[Run, "Answer | Exception"], None]


class CallThreads:
    """`threads` callers for each dependency, which may change; 0 calls on the spot. `fail` hears of a thread that ended by an error.

    `together`: the dependencies that are called over sockets of ours, so that one thread can make all their calls.

    `lease` names the lease in force, None if there is none. A call that was handed over under another one is not begun any more: its
    run may have been another's since, or a person's.
    """

    def __init__(  # noqa: PLR0913 - each can be left out
        self,
        world: World,
        deliver: Deliver,
        *,
        threads: int,
        breakers: Gate | None = None,
        paused: frozenset[Step] = frozenset(),
        limit_s: float = float("inf"),
        clock: Callable[[], float] = time.monotonic,
        fail: Callable[[BaseException], None] = log.error,
        lease: Callable[[], int | None] = lambda: 0,
        together: frozenset[str] = frozenset(),
    ) -> None:
        self._world = world
        self._deliver = deliver
        self._breakers = breakers or AllClosed()
        self._paused = paused
        self._limit_s = limit_s
        self._clock = clock
        self._fail = fail
        self._lease = lease
        self._width = 0
        self._left: deque[HandedOver] = deque()
        self._spent_s = 0.0
        self._looked_at = float("-inf")
        self._was_stuck = False
        self._strands = GreenletScheduler(fail) if together else None
        self._lanes = {name: self._lane(name, together) for name in sorted(set(DEPENDENCY.values()))}
        self.resize(threads)

    def resize(self, threads: int) -> None:
        """From now on so many; by the thread that also makes the calls. Who is too many leaves after the call that he is making."""
        self._width = threads
        for lane in self._lanes.values():
            lane.resize(threads)

    def pause(self, steps: frozenset[Step]) -> None:
        """From now on begin no call of these steps, and of no others; safe in any thread."""
        self._paused = steps

    def make(self, call: Call) -> None:
        """Hand the call to its dependency's callers; the answer is delivered later."""
        if self._width:
            self._lanes[DEPENDENCY[call.run.key.step]].put(self._hand_over(call))
        else:
            self._left.append(self._hand_over(call))
            self._make_on_the_spot()

    def cancel(self) -> list[Call]:
        """Take back the calls that nobody has begun."""
        left = [handed_over.call for handed_over in self._left]
        self._left.clear()
        return left + [call for lane in self._lanes.values() for call in lane.cancel()]

    def look_after(self) -> None:
        """Write off the calls that do not come back, and go on with those that are made on the spot. Raises `CallsNeverEnd`."""
        self._spent_s = 0.0
        self._make_on_the_spot()
        now = self._clock()
        if now - self._looked_at < LOOK_S:
            return
        self._looked_at = now
        self._insist_on_turns()
        for lane in self._lanes.values():
            for caller in [one for one in lane.present() if now - one.since > self._limit_s]:
                self._write_off(lane, caller, now)

    def close(self) -> None:
        """End the threads when they have made the calls that they have."""
        for lane in self._lanes.values():
            lane.close()
        if self._strands:
            self._strands.close()

    def _make_on_the_spot(self) -> None:
        """One after the other, as long as it takes no time; the rest in the next rounds of whoever makes them, who has more to do."""
        while self._left and self._spent_s < SPOT_S:
            began = self._clock()
            self._make(self._left.popleft(), Caller())
            self._spent_s += self._clock() - began

    def _lane(self, dependency: str, together: frozenset[str]) -> CallPool:
        if self._strands and dependency in together:
            return GreenletCallPool(dependency, self._work, self._strands)
        return ThreadCallPool(dependency, self._work)

    def _work(self, lane: CallPool, caller: Caller) -> None:
        try:
            while (handed_over := lane.next_for(caller)) is not None:
                self._make(handed_over, caller)
        except BaseException as error:  # noqa: BLE001 - a caller that is missing in silence would be missed for ever
            self._fail(error)

    def _insist_on_turns(self) -> None:
        """Two looks, because a process that was frozen has had no time to go on."""
        is_stuck = self._strands is not None and self._strands.busy_s() > self._limit_s
        if is_stuck and self._was_stuck:
            raise CallsNeverEnd("one call lets no other go on")
        self._was_stuck = is_stuck

    def _hand_over(self, call: Call) -> HandedOver:
        return HandedOver(call=call, lease=self._lease(), at=self._clock())

    def _make(self, handed_over: HandedOver, caller: Caller) -> None:
        call, lease = handed_over.call, handed_over.lease
        dependency = DEPENDENCY[call.run.key.step]
        caller.begin(call, self._clock())
        try:
            self._let_through(dependency, call, lease)
        except Exception as refusal:  # noqa: BLE001 - classified by the retry policy like every failure
            if caller.end() is not None:
                self._deliver(call.run, refusal)
            return
        began = self._clock()
        answer = self._ask(handed_over)
        if caller.end() is not None:
            self._tell(dependency, call.run, answer, self._clock() - began)

    def _let_through(self, dependency: str, call: Call, lease: int | None) -> None:
        """What is refused here has not been tried: its run goes back unspent."""
        self._insist_on(lease)
        if call.run.key.step in self._paused:
            raise StepPaused(call.run.key.step)
        self._breakers.admit(dependency, call.run, 2 if call.inquire and call.act else 1)

    def _insist_on(self, lease: int | None) -> None:
        """A process that was frozen must not do what another may have done, or a person concluded, in the meantime."""
        if lease is None or lease != self._lease():
            raise Unavailable("the lease was lost before anything was done")

    def _may_act(self, handed_over: HandedOver) -> None:
        """An inquiry can take so long that what it was told is worth nothing any more."""
        self._insist_on(handed_over.lease)
        within = handed_over.call.act_within
        if within is not None and self._clock() - handed_over.at >= within.total_seconds():
            raise Unavailable("the answer to the inquiry came so late that the key may be forgotten")

    def _ask(self, handed_over: HandedOver) -> Answer | Exception:
        call = handed_over.call
        order_id = call.run.key.order_id
        try:
            reach("before_call", order_id)
            answer: Answer | Exception = self._world.call(
                call.request, inquire_first=call.inquire, act=call.act, before_acting=lambda: self._may_act(handed_over)
            )
            reach("after_call_before_commit", order_id)
        except Exception as error:  # noqa: BLE001 - every failure of a call is classified by the retry policy
            return error
        return answer

    def _tell(self, dependency: str, run: Run, answer: Answer | Exception, elapsed_s: float) -> None:
        self._breakers.report(dependency, run, answer if isinstance(answer, Exception) else None, elapsed_s)
        self._deliver(run, answer)

    def _write_off(self, lane: CallPool, caller: Caller, now: float) -> None:
        elapsed_s = now - caller.since
        call = caller.lose(now - self._limit_s)
        if call is None:
            return  # it came back after all
        lane.lose(caller)
        log.error("a call does not come back", run=str(call.run.key), elapsed_s=round(elapsed_s, 1), lost=lane.lost)
        self._tell(lane.dependency, call.run, OutcomeUnknown(f"no answer within {elapsed_s:.0f} s"), elapsed_s)
        if lane.lost >= LOST_FOR_EACH * max(1, self._width):
            raise CallsNeverEnd(f"{lane.lost} calls to {lane.dependency} never came back")
