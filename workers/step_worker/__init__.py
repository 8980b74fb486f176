"""The step worker: it claims jobs, passes them to the engine, and calls the external services.

`application.pipeline.engine` describes a job's states, and what follows a conflict, a lost lease or a lost response.

The database is the only queue, and a worker remembers no job that it has not claimed. It takes its next job like this:

1. Each step and service has two queues, *checkout* and *backlog*. Both go by the time at which the order was accepted,
   or at which a timer, a poll, a person or a webhook last made it continue.
2. The caller says whether a customer waits. A single submission or a new payment method starts in the checkout queue,
   and everything else in the backlog. A job's direct successors take over its place. So does a retry before the
   allocation, because the sequence of orders decides who gets scarce stock; in the backlog, only the first one does.
   Other retries and polls join the backlog, except those of a newly pending risk check or payment (`change_jobs.sql`).
   A wait of ten seconds moves a job there too; before the allocation, only in an outage or a pause.
3. A wake-up or a periodic sweep makes the worker ask which queues are due. It claims as many jobs as it has *room* for.
   If a rate limit or a circuit breaker restricts the service, its grants decide instead.
4. A service's checkout jobs and its backlog go first in turn, in claims and in the pool of calls. Within each, the
   service's steps take turns.
5. A worker continues its own orders while it has room, unless earlier jobs of the same queue wait for the service.

A worker has room for two jobs per concurrent call. The backlog's jobs do not count against checkout jobs, here and in
the first of these further limits (`bulkhead.py`, `Claims._room`):

- A service holds at most twice as many jobs as slots remain free, so that a slow one leaves slots for the others.
- A worker claims only once a quarter of its room is free, which saves a claim per finished call.
- An allocation from the backlog counts as the label that follows it, so that the worker can continue with that label.
- Beside checkout jobs, the backlog gets only eight orders of a batch, because a checkout needs several batches. While
  a customer waits for a service's response, a batch has at most 32 of them (`ClaimedJobs.take_batch`).

These rules are outside that model:

- From a failed call until a successful one, grants go first to jobs that have not failed, because some orders always
  fail. For the same reason, half of a breaker's probes are the newest jobs.
- During a recovery, checkout jobs before the allocation go first in nine of ten claims. They need most of its rate.
- A suspected poison job runs alone, so that another crash interrupts no other job. It waits for no rate limit.
- A full worker forwards wake-ups, because the broker delivers each to only one worker.
- A *fast* service gives room for 16 claimed jobs per call, and for twice as many of the worker's own orders, which
  need not wait their turn. Otherwise a busy worker would queue and reload its orders at every step. A service is fast
  if it answers more calls during one batch than it runs at once, or if it follows the allocation and its concurrency
  limit grows. This lasts for 20 batches, or until the worker has no calls.

States of a worker:

- Registering: at startup and after losing its lease, it discards everything in memory and acquires a new lease.
- Running: it reads its mailbox, claims jobs, commits one batch, and submits that batch's calls. While the database is
  unavailable, it keeps its inputs and repeats the iteration.
- Draining: after a request to stop, it starts nothing and records the responses of running calls.

Invariants:

- One thread runs the loop and owns its state. Other threads only write to the mailbox.
- The worker executes only the jobs in `ClaimedJobs`. It returns every other job that the database lists under its lease
  to the job queue: periodically, after a lost database response, and after a fenced commit.
- A custom step's job stays claimed while its call is running: after its time limit, during a shutdown, and under the
  next lease, unless another worker has claimed it first.
- A slow service or a broken order does not stop the others. Each service has its own pool of calls. A batch that raises
  an exception is repeated one order at a time, and only the failing order's jobs are retried or become dead letters.

Reading order: `loop`, `claimed_jobs`, `bulkhead`, `job_claiming`, `due_queues`, `limited_services`, `poison_jobs`,
`service_calls`, `lease`, then `worker`.
"""
