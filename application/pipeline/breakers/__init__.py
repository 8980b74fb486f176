"""Circuit breakers and rate limits. Each external service has one breaker, which all workers share.

The rule: a failed call counts against the service, unless the service has worked reliably since this job first
failed. It then counts against the job. Too many failures of the service open the breaker, and too many failures of a
job make it a dead letter. An open breaker probes with jobs that have not failed yet, and one success ends the outage.

States:

- Closed: workers call the service normally.
- Open: workers make no calls. The breaker becomes half-open after a timeout, which grows until a probe succeeds.
- Half-open: workers make a few trial calls (probes) at a time. If none succeeds, the breaker reopens.
- Recovering: workers process the backlog at a limited rate, and waiting customers go first. The breaker closes when
  the backlog is empty.

An operator can force a breaker open or closed, either for a fixed time or indefinitely.

Invariants:

- A breaker is one database row, which workers cache and update with optimistic locking. A call through a closed breaker
  needs no query.
- A job that waits for a breaker (is *parked*) uses no attempt.
- During a recovery, a retry keeps its place. If it fails, it passes its grant on, first to a job that has not failed,
  so orders that always fail do not slow the others. Only their backoff limits such retries.
- Probes take both the newest and the oldest jobs. To reach those in between, a job that fails for the first time only
  passes its turn to the next. At most 100 jobs do so before the breaker closes, which limits the cost of a real outage.

Reading order: `service_health` for the rule, `model`, `state_machine`, `local_state` for when a breaker opens, and
`shared_breakers`.
"""
