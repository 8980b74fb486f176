"""The step that compares an order with its providers after a database restore or failover.

The database may have lost events about calls that the providers executed. Their idempotency keys may have expired, so
repeating a call is not safe. Before any other step runs, this step looks up the keys that the order would have used:

1. It records each call that fits the order's state, with the events that the call would have produced.
2. It records any other capture or refund as made at the provider, and reserves its key.
3. It holds the order if something remains unexplained, such as a void, which suggests a lost cancellation.

An order with no lost calls is held only if an operator has confirmed the restore and no provider can tell what
happened. A failover that lost nothing therefore holds no order.
"""
