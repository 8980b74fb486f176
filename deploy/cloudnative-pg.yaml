# Three PostgreSQL instances with synchronous replication, for CloudNativePG 1.28 or newer. This manifest follows the
# CloudNativePG documentation and is not tested. See docs/operations/cluster.md.
#
# Use the Service orderwright-db-rw as the host in database_url, and orderwright-db-ro in replica_url. The Secret
# orderwright-db-app has the owner's password.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: orderwright-db
spec:
  instances: 3
  # A stopping server refuses new connections while it waits for open ones, and connection pools keep theirs open.
  smartShutdownTimeout: 5 # seconds; the default is 180
  bootstrap:
    initdb:
      database: orderwright
      owner: orderwright
  postgresql:
    synchronous:
      method: any
      number: 1
      dataDurability: required # block commits if no replica is available
      failoverQuorum: true # promote only a replica that is known to have every commit
    parameters:
      max_connections: "500" # for deploy/kubernetes with 20 workers; see docs/operations/database-connections.md
      max_locks_per_transaction: "256"
      max_wal_size: 2GB
      max_slot_wal_keep_size: 10GB
  storage:
    size: 50Gi
