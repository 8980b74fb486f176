"""Leases (distributed locks that expire), which give a task to one process and divide work among processes.

States of a lease, as its owner sees them:

- Trusted: the latest renewal is recent.
- Untrusted: a renewal is overdue. The owner must not act outside the database until a renewal succeeds.
- Ended: the owner has released or lost the lease. This state is final.

A lease becomes free when its owner releases it, when it expires by the lease store's clock, or when its owner is known
to be dead. In PostgreSQL, each owner holds an advisory lock (*liveness lock*), which a crash releases at once.

Invariants:

- Each acquisition gets a higher fencing token (`epoch`). Tokens are never reused.
- A lease can expire just before its owner writes, so each protected transaction verifies the token. After this check,
  no other process can acquire the lease until the transaction ends.
- Resources outside the database cannot verify tokens. Their leases (`outside=True`) pass to another process only after
  release or expiry, even if the owner appears dead.

Reading order: `application.pipeline.ports.leases`, `manager` and `balancer`, then the two stores:
`infrastructure.postgres.leases` and `infrastructure.etcd.leases`.
"""
