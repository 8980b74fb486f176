"""The settings that the process manager and the steps decide by."""

from datetime import datetime, timedelta

from msgspec import Struct

from orderwright.domain.fulfillment import Sender
from orderwright.domain.order.events import MoreLetters


class Policy(Struct, frozen=True, kw_only=True):
    """Durations of the process's timers.

    `key_window`: how long the gateways are sure to remember an idempotency key. The last tenth of it is a margin for what happens
    between our decision and their clock, so a call is never made, only asked about, once nine tenths have passed. `authorization_life` is
    assumed of an authorization that only a person knows of. `authorization_margin`: how long one must still live at a hand-over.
    `one_capture`: the gateway frees the rest of an authorization with its first capture. `cancel_unpaid`: nobody is asked to pay again for
    what could not be sent within the only authorization. `sender`: who sends what is planned from now on.
    `letters`: what customers are told of the orders that are placed from now on, beside what everybody is. `pick_within`: so long a warehouse
    may take. `unheard_of`: after that a parcel is taken for delivered that our carrier does not follow. `paid_before`: how payment tokens begin
    that stand for money which the checkout has reserved or taken already.
    """

    backorder_recheck: timedelta = timedelta(hours=1)
    backorder_wait: timedelta = timedelta(days=30)
    payment_answer: timedelta = timedelta(days=3)
    key_window: timedelta = timedelta(hours=24)
    authorization_life: timedelta = timedelta(days=7)
    authorization_margin: timedelta = timedelta(hours=1)
    one_capture: bool = False
    cancel_unpaid: bool = False
    sender: Sender = "carrier"
    letters: tuple[MoreLetters, ...] = ()
    pick_within: timedelta = timedelta(days=2)
    unheard_of: timedelta = timedelta(days=14)
    paid_before: tuple[str, ...] = ()

    def may_act_for(self, since: datetime, now: datetime) -> timedelta:
        """So long the gateway is sure to recognize a key that was first used at or after `since`, so a repeat is no second act.

        Not positive: it may have forgotten.
        """
        return self.key_window * 0.9 - (now - since)
