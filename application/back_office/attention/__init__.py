"""The needs-attention list: the problems that a person must resolve, each with its advice and actions.

A *source* finds one group of problems, and returns complete *items*: a page, the counts, and one order's items. The
list, an order's page and `DismissItem` all use `sources.SOURCES`. `doctor` and the alerts read the list. The order list
embeds the sources' statements in its own SQL, because it filters and pages by order.

The source `OrderRules` applies the *rules* in `domain.process.attention.order_problems`, whose results the `attention`
read model stores. The other sources query the current state, so nothing has to delete their items.

States of an item:

    absent --problem occurs--> listed --`DismissItem`--> dismissed --problem ends--> absent

No event records the end of a dismissal. `application.pipeline.projections.dismissals` derives it from the order's
history, and only for listing and dismissing items, so it cannot move money or goods. A dismissal that records an answer
never ends; `domain.process.attention.dismissals` lists those keys.

Invariants:

- An order ID and a *key* identify an item. Events and users' scripts store keys, so their formats never change.
- Each *family* of keys, such as `parcel-N`, has one owner: a rule or another source. `tests/kit/attention_keys.py`
  lists them. Several owners may share a `Kind`.
- Every source sorts by time, encoded order ID and key, in descending code point order. A cursor is the position of a
  page's last item, so it stays valid while items appear and end. Circuit breakers precede the first page instead.
- A source's query time does not depend on the number of closed orders.

Failures:

- A rule raises an exception: the order gets an `internal_error` item, and the other rules still apply.
- An order is damaged: its `damaged_order` item replaces all its other items until it is repaired.
- The projector lags: the list is out of date, which `lag_s` reports. An order's page and the commands apply the rules
  to the order's events, so they do not lag.

Reading order: `source`, `sources`, `queries`, `commands`, then `health_findings`. The sources' rows are in
`application.pipeline.projections.attention_rows`, and their statements in `attention.sql`.
"""
