# Patroni configuration for three PostgreSQL hosts with automatic, lossless failover. It is the same on every host;
# addresses, paths and passwords are in site.yml. See docs/operations/cluster.md.
scope: orderwright
namespace: /patroni/

etcd3:
  protocol: https

restapi:
  authentication:
    username: patroni

bootstrap:
  initdb:
    - encoding: UTF8
    - data-checksums
  # Patroni copies this section to etcd when it creates the cluster. Afterwards, use `patronictl edit-config`.
  dcs:
    # A replica takes over when the primary has not renewed its leader key for `ttl` seconds. 20 is the minimum.
    ttl: 20
    loop_wait: 2
    retry_timeout: 6
    # Every commit waits for one replica, and only that replica can be promoted. An isolated primary therefore cannot
    # commit. Quorum mode is not used, because there a former primary could still commit through the other replica.
    synchronous_mode: true
    # Without any replica, block commits instead of acknowledging them unreplicated.
    synchronous_mode_strict: true
    # Fail over as soon as PostgreSQL crashes, instead of waiting for crash recovery.
    primary_start_timeout: 0
    # Keep the primary running while etcd is unavailable, provided that it can reach all other Patroni members.
    failsafe_mode: true
    postgresql:
      use_pg_rewind: true
      parameters:
        # See "Server settings" in docs/operations/postgres.md.
        fsync: "on"
        full_page_writes: "on"
        synchronous_commit: "on"
        max_connections: 500
        max_locks_per_transaction: 256
        max_wal_size: 2GB
        max_slot_wal_keep_size: 10GB
        # pg_rewind reads the former primary's WAL back to the last checkpoint before the failover.
        wal_keep_size: 2GB
        # Commits wait for an unresponsive synchronous replica until this timeout lets Patroni choose the other one.
        wal_sender_timeout: 5s
        wal_receiver_timeout: 5s
        password_encryption: scram-sha-256
        ssl: "on"
      # Every login needs a password, remote logins need TLS, and the superuser can only log in locally.
      pg_hba:
        - local all all scram-sha-256
        - local replication replicator scram-sha-256
        - host all postgres all reject
        - hostssl all all all scram-sha-256
        - hostssl replication replicator all scram-sha-256

postgresql:
  use_unix_socket: true
  use_unix_socket_repl: true
  basebackup:
    - checkpoint: fast
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
      sslmode: verify-full
    rewind:
      username: rewinder
      sslmode: verify-full
