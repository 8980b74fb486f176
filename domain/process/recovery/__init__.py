"""The step that compares an order with its providers after a database restore or failover.

The database may have lost events about calls that the providers executed. Their idempotency keys may have expired, so
repeating a call is not safe. Before any other step runs, this step looks up the keys that the order would have used:

1. It records each call that fits the order's state, with the events that the call would have produced.
2. It records any other capture or refund as made at the provider, and reserves its key.
3. It holds the order if something remains unexplained, such as a void, which suggests a lost cancellation.

An order with no lost calls is held only if an operator has confirmed the restore and no provider can tell what
happened. A failover that lost nothing therefore holds no order.
"""

from orderwright.domain.process.recovery.check import conclude_recover as conclude_recover
from orderwright.domain.process.recovery.check import record_lost_calls as record_lost_calls
from orderwright.domain.process.recovery.check import stock_to_record as stock_to_record
from orderwright.domain.process.recovery.guard import look_up_first as look_up_first
from orderwright.domain.process.recovery.guard import recover_first as recover_first
from orderwright.domain.process.recovery.guard import stock_to_dispatch as stock_to_dispatch
from orderwright.domain.process.recovery.request import begin_recover as begin_recover
from orderwright.domain.process.recovery.request import lookup_request as lookup_request
from orderwright.domain.process.recovery.request import unrecorded as unrecorded
