"""The engine: load orders, run their steps, and commit the new events together with the next jobs.

A *job* is one step of one order, and has a row in the job queue. A worker *claims* the row for each *attempt*. Most
attempts take two commits: one records the *intent* to call a service, and the next records the *response*.

States of a job's row:

    ready --claim--> running --+--> deleted  The order no longer requires the job.
                               +--> ready    The job waits or is retried, or its worker has lost it.
                               +--> dead     The job is a dead letter, and waits for an operator.

Invariants:

- An order's events determine which jobs it requires. Events and job rows change in the same commit.
- A request is sent only after its intent is committed. All attempts use the intent's idempotency key.
- A commit checks the version of each stream that the steps read, and the fencing token (`epoch`) of each claim. If a
  check fails, the store rejects that order's changes, and the worker sends none of its new calls.

Failures:

- Conflict: another process changed the order first. The worker keeps its claims and responses, reloads the order and
  runs the steps again. That repeats no call, and uses no attempt unless it happens `MAX_CONFLICTS` times in a row.
- Lost lease: `workers.relay` makes the worker's jobs ready again, which invalidates their tokens and counts as a crash,
  not as an attempt. The worker sends no further request, and its commits are rejected (*fenced*). The next owner
  continues as after a lost response.
- Lost response of a service: the attempt fails with an unknown outcome, and `retry` decides whether it counts. The next
  attempt finds the intent, looks up its key, and records the result or else sends the request again. If the key is so
  old that the service may have forgotten it, nothing is sent, and the job becomes a dead letter. A request that a
  service cannot deduplicate, such as an email over SMTP, is repeated at most once.
- Lost response of the database: the worker clears its caches and processes the same inputs again. If the commit had
  succeeded, the worker finds its own intent or is fenced, so no event is stored twice.

Reading order: `loaded_order`, `order_runner` with `order_changes`, `retry`, then `batch_processor` with `batch_part`.
`workers.step_worker` claims the jobs, makes the calls and reacts to rejected commits.
"""
