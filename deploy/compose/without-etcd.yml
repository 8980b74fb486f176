# Removes etcd from the top-level Compose file, so that PostgreSQL holds the leases and live settings.
# See docs/operations/docker-compose.md. The entries repeat, because Compose 2 ignores `!reset` in a YAML alias.

services:
  etcd: !reset null
  migrate:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
  queues:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
  cli:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
  worker:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  relay:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  projector:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  intake:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  keeper:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  webhook-sender:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  shop-sync:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  api:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  dashboard:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  webhooks:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  customer:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  alerts:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
  metrics:
    environment: {ORDERWRIGHT_COORDINATION_URL: !reset null}
    depends_on: {etcd: !reset null}
