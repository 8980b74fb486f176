"""Circuit breakers and rate limits. Each external service has one breaker, which all workers share.

States:

- Closed: workers call the service normally. Too many failures open the breaker.
- Open: workers make no calls. The breaker becomes half-open after a timeout, which grows each time the breaker reopens.
- Half-open: workers make a few trial calls. If they succeed, the breaker is recovering. If they fail, it reopens.
- Recovering: workers process the backlog of jobs at a limited rate. The breaker closes when the backlog is empty.

An operator can force a breaker open or closed, either for a fixed time or indefinitely.

Invariants:

- A breaker is one database row, which workers cache and update with optimistic locking. A call through a closed breaker
  needs no query.
- A job that waits for a breaker (is *parked*) uses no attempt.
- An order that fails while others succeed does not keep the breaker open.

Reading order: `model`, `state_machine`, `local_state` for when a breaker opens, and `shared_breakers`. Then `outliers`
and `outage_retry_exemption` decide which failures count against a job.
"""
