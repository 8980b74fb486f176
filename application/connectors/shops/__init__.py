"""Keep orders and stock in step with a connected online shop.

The connector polls the shop through the port in `api`. A *snapshot* is an order as the shop shows it now, and a *read*
(`ShopOrderRead`) is what Orderwright stores of it. `orders` imports a new order if `import_decision` says so, and runs
the command `SyncShopOrder` for an imported one. That command compares the snapshot with the last read, and chooses the
next write to the shop.

A *rule* compares one subject. It adds its events to the `Draft`, and returns a frozen result. It takes the results of
other rules as arguments. `order_sync` calls the rules in this order, and builds the new read from their results:

    later_payments -> lines -> details (with texts) -> departed_goods -> shipments -> returns -> refunds
    -> refund_requests

Each rule sees the order with the events of the rules before it. So the units that `lines` cancels do not ship, and
their price explains a refund. `later_payments` decides whether the shop or Orderwright keeps the record of the payment,
and returns the snapshot that the other rules see. No rule runs if staff have restored a cancelled order that
`restored_orders` can continue as a new one.

Where no money is in doubt, a rule follows the shop. Otherwise it records a *conflict*, which holds the unshipped goods
and appears on the needs-attention list. States of a conflict:

    absent --rule finds it--> listed --operator releases or dismisses it--> decided
    listed or decided --the difference in its subject is gone--> resolved

A conflict without a subject reports something that has happened. It is resolved only if it is about a shipment, and an
operator confirms that the goods have left, or staff remove the shipment or undo the completion. A rule recognizes a
finding that it has already reported by the conflict's `cause`, so a new wording asks nobody again.

Goods that leave without Orderwright have one path each. Those of an imported order leave in a parcel (`departed_goods`).
Those that have no order here are stock adjustments (`counter_sales`).

Invariants:

- All events of one snapshot are stored in one transaction. The same snapshot again adds none.
- A rule acts on what has changed in the shop since the last read, so an operator's change in Orderwright stays.
- Reads and conflicts contain no readable personal data. A read has only keyed hashes, which say nothing after an erasure.
- The intent to report a parcel or to send a refund is stored before the request. A refund is sent at most once.

Failures:

- The shop no longer has an order, or shows another under its ID: the order is held, and never cancelled.
- The reply to a write is lost: a later read shows whether the shop has executed it.
- The domain refuses a change from the shop: the refusal becomes a conflict.

Reading order: `api`, `connector`, `orders`, `order_sync`, `draft`, then the rules. `legacy_reads` interprets what
earlier releases stored. `stock` publishes stock to the shop, and `stock_follower` books the shop's stock here.
"""
