"""Calculate what an order costs, what the customer has paid and got back, and who owes whom.

Every amount is a pure function of an `OrderView`, in minor units. `payments` decides what to do about these amounts.
An order has two accounts. Orderwright moves the money of the *gateway account*. It only records that of the *outside
account*: gift cards, invoices, cash on delivery and payments in a connected shop. Outside money pays for the first goods.
A connected shop reports an order's payment, unless the order `is_paid_later`. Orderwright then keeps that record as for
a direct order. `application/connectors/shops/later_payments.py` decides which applies.

Reading order:

1. `capture_amounts`: the price of goods, and the gateway's share of it.
2. `approved_refunds`: the refunds that lower this price.
3. `payer`: how much outside money has arrived. Read `parcel_cash` only for cash on delivery.
4. `balance`: both accounts, starting with its table of events. Read `legacy_refunds` only for data up to release 0.4.0.

**Why `outside_account` is right.** It keeps no running debt. It compares two totals, so a cancellation, a refund and a
repayment each count once. `full_price` is what the outside payer should have paid in the end: its share of the goods,
less the approved refunds, a shop's own refunds of an order that is paid later (`lowered`), and the cash that no parcel
will collect. `price` also leaves out the cash in transit, and is compared with `counted_as_paid`. Store credit for a
card payment is `transferred` from the gateway. The transfer adds to both totals, so only the refund is owed.

1. Money is `received` or `returned` only when a payer or staff say so. The one exception is the cash of a reshipped
   parcel, which counts as received here because the replacement collects it. `Balance` shows it as awaited until then.
2. `owed_to_customer` is what the customer pays beyond the price, but never more than the shop has. Cash in transit counts
   as paid, because its parcel collects it in full. So does `unmatched_returned`, because it may be goodwill and must not
   cancel a debt for goods. The shop does not have reshipped cash, or transferred money that the provider has returned too.
3. The customer is asked (`awaited`) for the cash in transit, and for the rest of the price as far as it is invoiced. That
   rest is the difference of invariant 2 with the opposite sign, so no invoice is open while the shop owes money.
   The whole price is `due` while a shop that reports the payment shows the order as unpaid.
4. `also_owed_if_paid` assumes that all promised money arrives, so staff can be asked about an unrecorded payment before
   its refund lapses. It is 0 if a connected shop reports the payment.
5. The price never falls below 0. `refundable` is the price that remains after `total_price_decrease`, less what has
   already gone back without lowering it.
6. The preview with `cancelling` owes what the real cancellation will owe, because it runs the same calculation.

For example, a customer pays 30.00 of an invoice of 50.00 and cancels goods for 35.00. The price is 15.00, so 15.00 is
`owed_to_customer`, nothing is `awaited`, and the other 20.00 of the invoice is `also_owed_if_paid`.

**Why `_owed_by_staff` is right.** The customer can have two claims to the gateway's money: the *excess* over the price,
and the refunds that staff made at the provider and that *failed*. Such a refund returns the excess first. Its failure
restores that excess, so the smaller claim is a part of the larger one. This assumes that the excess existed when staff
made the refund. A later excess is treated in the same way, because a successful refund would have counted toward it.

7. Staff owe the larger claim, but never more than the gateway account holds.
8. Nothing is owed twice. What a worker refunds (`automatic`) and what staff repay lowers the excess and the refunds that
   had failed by then, but never one that fails later. A failed repetition of Orderwright's own failed refund is owed only
   as that refund. A later refund by staff may have another purpose, so it does not count as paying a failed one, and the
   needs-attention item tells staff to check.
9. The function returns `(overpaid, failed)`, whose sum is the debt of invariant 7. The debt is listed as `failed` as far
   as the money beside the excess covers the failed refunds, and the rest as `overpaid`.
10. If staff settled a refund because of one at the provider, and that one fails, it is owed again. `held` counts it as
    repaid, so `still_held` adds it back, and no automatic refund lowers it.
11. A refund that an old release stored without a purpose counts as having returned the excess.

For example, a customer overpays 6.00, and a refund of 10.00 at the provider fails. Staff owe 10.00, not 16.00.

`tests/features/payments/test_account_invariants.py` checks these invariants by number.
"""
