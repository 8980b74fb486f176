# Complete installation: PostgreSQL, RabbitMQ, etcd, simulated external services and all Orderwright roles.
# Valid for docker-compose 1.29 and for `docker compose`. See docs/operations/docker-compose.md.
#
#   cp -n deploy/compose/new-installation.env .env   # only before the first start: newer servers, and no etcd
#   docker compose up --build --detach --scale worker=4
#   docker compose run --rm cli stock receive MAIN CUP-BLUE 100 --delivery truck-1
#   docker compose run --rm -T cli submit - < deploy/compose/orders.jsonl
#   docker compose run --rm cli orders list
#   docker compose port rabbitmq 5672   # the broker's address for a producer on this host
#   docker compose down                 # --volumes also deletes orders, queues, passwords and the erasure log

x-logging: &logging
  driver: json-file
  options: {max-size: 10m, max-file: "5"}

x-settings: &settings
  ORDERWRIGHT_CONFIG: /etc/orderwright/orderwright.toml
  ORDERWRIGHT_DATABASE_URL_FILE: /run/secrets/database_url
  ORDERWRIGHT_COORDINATION_URL: ${COORDINATION_URL:-etcd://etcd:2379}
  ORDERWRIGHT_GATEWAY_URL: ${GATEWAY_URL:-http+insecure://simulator:8077}
  ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS: ${WEBHOOK_ALLOWED_NETWORKS:-}
  ORDERWRIGHT_LOG_LEVEL: ${LOG_LEVEL:-info}
  ORDERWRIGHT_METRICS_ADDRESS: ${METRICS_ADDRESS:-}
  ORDERWRIGHT_OTLP_ENDPOINT: ${OTLP_ENDPOINT:-}

x-orderwright: &orderwright
  image: ${ORDERWRIGHT_IMAGE:-orderwright} # built by `secrets`, which starts first
  env_file: ["${SHOP_ENV_FILE:-./deploy/compose/shop/environment}"]
  environment: &environment
    <<: *settings
    ORDERWRIGHT_ERASURE_LOG_FILE: /var/lib/orderwright/forgotten.jsonl
    ORDERWRIGHT_BROKER_URL_FILE: /run/secrets/broker_url
    ORDERWRIGHT_MASTER_KEY_FILE: /run/secrets/master_key
    ORDERWRIGHT_OUTBOX_URL: ${OUTBOX_URL:-} # your application's database, for transactional submit
  volumes:
    - writer-secrets:/run/secrets:ro
    - state:/var/lib/orderwright
    - &settings-file ${SETTINGS_FILE:-./deploy/compose/settings.toml}:/etc/orderwright/orderwright.toml:ro
    - &shop-modules ${SHOP_DIR:-./deploy/compose/shop}:/opt/orderwright-shop:ro
  logging: *logging
  read_only: true
  tmpfs:
    - /run/orderwright:uid=10001,gid=10001,mode=0700
    - /tmp:mode=1777
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 512m
  pids_limit: 256

x-role: &role
  <<: *orderwright
  restart: unless-stopped
  stop_grace_period: 40s # more than ORDERWRIGHT_GRACE_S, which is 25
  healthcheck: &health
    test: ["CMD", "orderwright", "health", "live"]
    interval: 10s
    timeout: 5s
    start_period: 60s
    retries: 3
  depends_on: &dependencies # includes the servers, because `stop` orders only by direct dependencies
    postgres: {condition: service_healthy}
    rabbitmq: {condition: service_healthy}
    logins: {condition: service_completed_successfully}
    queues: {condition: service_completed_successfully}
    etcd: {condition: service_healthy}

services:
  worker:
    <<: *role
    command: [worker]
    depends_on:
      <<: *dependencies
      simulator: {condition: service_healthy}

  # The optional HTTP API: `docker compose --profile api up --detach`.
  api:
    <<: *role
    profiles: [api]
    command: [web, --serve, api, --host, 0.0.0.0, --port, "8081"]
    ports: ["127.0.0.1:${API_PORT:-8081}:8081"]

  # The optional dashboard. To sign in, run `docker compose run --rm cli users add ada --role administer`.
  dashboard:
    <<: *role
    profiles: [dashboard]
    command: [web, --serve, dashboard, --host, 0.0.0.0, --port, "8080"]
    ports: ["127.0.0.1:${DASHBOARD_PORT:-8080}:8080"]

  # Optional incoming webhooks. They need a signing secret in SETTINGS_FILE.
  webhooks:
    <<: *role
    profiles: [webhooks]
    command: [web, --serve, webhooks, --host, 0.0.0.0, --port, "8082"]
    ports: ["127.0.0.1:${WEBHOOKS_PORT:-8082}:8082"]

  # The optional customer's page. It needs customer_url and customer_link_keys in SETTINGS_FILE.
  customer:
    <<: *role
    profiles: [customer]
    command: [web, --serve, customer, --host, 0.0.0.0, --port, "8083"]
    ports: ["127.0.0.1:${CUSTOMER_PORT:-8083}:8083"]

  # Optional email alerts. They need a recipient and a mail server in SETTINGS_FILE.
  alerts:
    <<: *role
    profiles: [alerts]
    command: [alerts]

  relay:
    <<: *role
    command: [relay]

  projector:
    <<: *role
    command: [projector]
    environment: *settings # projectors need no broker credentials
    volumes:
      - projector-secrets:/run/secrets:ro
      - state:/var/lib/orderwright
      - *settings-file
      - *shop-modules

  intake:
    <<: *role
    command: [intake]

  keeper:
    <<: *role
    command: [keeper]

  webhook-sender:
    <<: *role
    command: [webhook-sender]

  # Idle unless SETTINGS_FILE has a shop.
  shop-sync:
    <<: *role
    command: [shop-sync]

  # Fake external services. Set SIMULATORS=0 once GATEWAY_URL or the settings file replaces all of them.
  simulator:
    <<: *orderwright
    deploy:
      replicas: ${SIMULATORS:-1}
    command: [simulator, --host, 0.0.0.0, --exposed, --port, "8077"]
    env_file: []
    environment:
      ORDERWRIGHT_LOG_LEVEL: ${LOG_LEVEL:-info}
    volumes:
      - simulator:/var/lib/orderwright
    depends_on:
      secrets: {condition: service_completed_successfully}
    restart: unless-stopped
    stop_grace_period: 20s
    healthcheck:
      <<: *health
      test: ["CMD", "orderwright", "health", "ready"]
      interval: 3s

  # Connects as the database owner, unlike long-running services. Also for `docker compose run --rm migrate replay`.
  migrate:
    <<: *orderwright
    command: [migrate, up]
    volumes:
      - owner-secrets:/run/secrets:ro
      - state:/var/lib/orderwright
      - *settings-file
      - *shop-modules
    healthcheck: {disable: true}
    depends_on:
      postgres: {condition: service_healthy}

  # Creates the writer and projector logins and grants their privileges.
  logins:
    <<: *orderwright
    entrypoint: [python, /make_logins.py]
    command: []
    env_file: []
    environment: {}
    volumes:
      - ./deploy/compose/make_logins.py:/make_logins.py:ro
      - owner-secrets:/secrets/owner:ro
      - writer-secrets:/secrets/writer:ro
      - projector-secrets:/secrets/projector:ro
    healthcheck: {disable: true}
    depends_on:
      migrate: {condition: service_completed_successfully}

  queues:
    <<: *orderwright
    command: [broker, setup, --wait, "60"]
    healthcheck: {disable: true}
    depends_on:
      rabbitmq: {condition: service_healthy}

  # Pipeline metrics for Prometheus. See docs/operations/monitoring.md.
  metrics:
    <<: *role
    profiles: [monitoring]
    command: [web, --serve, metrics, --host, 0.0.0.0, --port, "9460"]
    environment:
      <<: *settings
      ORDERWRIGHT_OUTBOX_URL: ${OUTBOX_URL:-}

  # For operators: `docker compose run --rm cli ...`. Not started by `up`.
  cli:
    <<: *orderwright
    profiles: [tools]
    environment:
      <<: *environment
      ORDERWRIGHT_LOG_FORMAT: auto
    healthcheck: {disable: true}

  postgres:
    image: ${POSTGRES_IMAGE:-postgres:17} # the default stays 17, so that existing volumes open
    command: [postgres, -c, max_connections=250, -c, shared_buffers=256MB, -c, max_locks_per_transaction=256]
    ports: ["127.0.0.1:${POSTGRES_HOST_PORT:-}:5432"] # by default, Docker picks a free port
    environment:
      POSTGRES_USER: orderwright
      POSTGRES_DB: orderwright
      POSTGRES_PASSWORD_FILE: /run/secrets/password
      PGDATA: /var/lib/postgresql/data # PostgreSQL 18 images reject this mount with their new default path
    volumes:
      - postgres:/var/lib/postgresql/data
      - postgres-secrets:/run/secrets:ro
    depends_on:
      secrets: {condition: service_completed_successfully}
    restart: unless-stopped
    stop_grace_period: 60s
    shm_size: 256m
    mem_limit: 2g
    logging: *logging
    healthcheck: # uses TCP, because the temporary server during initialization listens only on its socket
      test: ["CMD", "pg_isready", "-q", "-h", "127.0.0.1", "-U", "orderwright", "-d", "orderwright"]
      interval: 2s
      timeout: 5s
      start_period: 60s
      retries: 10

  rabbitmq:
    image: ${RABBITMQ_IMAGE:-rabbitmq:4.3} # the default stays 4.3, because a volume cannot skip a minor version
    hostname: rabbitmq # RabbitMQ stores data by node name
    ports: ["127.0.0.1:${RABBITMQ_HOST_PORT:-}:5672"] # by default, Docker picks a free port
    volumes:
      - rabbitmq:/var/lib/rabbitmq
      - rabbitmq-secrets:/etc/rabbitmq/conf.d:ro
    depends_on:
      secrets: {condition: service_completed_successfully}
    restart: unless-stopped
    stop_grace_period: 60s
    ulimits:
      nofile: {soft: "${RABBITMQ_NOFILE:-65536}", hard: "${RABBITMQ_NOFILE:-65536}"}
    mem_limit: 1g
    logging: *logging
    healthcheck: # RabbitMQ opens the port when it is ready; rabbitmq-diagnostics would start Erlang for each check
      test: ["CMD", "bash", "-c", ": </dev/tcp/127.0.0.1/5672"]
      interval: 5s
      timeout: 20s
      start_period: 60s
      retries: 10

  # One member, which holds the leases and live settings. deploy/compose/without-etcd.yml removes it.
  etcd:
    image: ${ETCD_IMAGE:-orderwright-etcd}
    build: ./deploy/compose/etcd
    command:
      - /usr/local/bin/etcd
      - --name=etcd
      - --data-dir=/var/lib/etcd
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd:2379
      - --auto-compaction-mode=periodic
      - --auto-compaction-retention=1h
    environment:
      ETCDCTL_API: "3"
    volumes:
      - etcd:/var/lib/etcd
    restart: unless-stopped
    stop_grace_period: 20s
    mem_limit: 512m
    logging: *logging
    healthcheck:
      test: ["CMD", "etcdctl", "endpoint", "health"]
      interval: 2s
      timeout: 5s
      start_period: 30s
      retries: 10

  # Generates missing secrets and exits. Only this service builds the image, because parallel builds conflict.
  secrets:
    <<: *orderwright
    build:
      context: .
      args:
        PYTHON_IMAGE: ${PYTHON_IMAGE:-python:3.11-slim}
        PIP_NO_INDEX: ${PIP_NO_INDEX:-}
        SHOP_PACKAGES: ${SHOP_PACKAGES:-}
    entrypoint: [python, /make_secrets.py]
    command: []
    user: "0:0" # root owns the volumes
    env_file: []
    environment: {}
    healthcheck: {disable: true}
    volumes:
      - ./deploy/compose/make_secrets.py:/make_secrets.py:ro
      - owner-secrets:/secrets/owner
      - writer-secrets:/secrets/writer
      - projector-secrets:/secrets/projector
      - postgres-secrets:/secrets/postgres
      - rabbitmq-secrets:/secrets/rabbitmq

volumes:
  postgres:
  rabbitmq:
  etcd:
  simulator:
  state: # the erasure log and cached live settings; keep this volume when you restore the database
  owner-secrets:
  writer-secrets:
  projector-secrets:
  postgres-secrets:
  rabbitmq-secrets:
