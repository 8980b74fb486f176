# A small installation: PostgreSQL and `orderwright run`. See docs/operations/docker-compose.md.

services:
  orderwright:
    image: orderwright
    build: ../..
    command: [run, --host, 0.0.0.0]
    ports:
      - 127.0.0.1:8080:8080 # the dashboard, the API and incoming webhooks
      - 127.0.0.1:8083:8083 # the customer's page
    environment:
      ORDERWRIGHT_CONFIG: /etc/orderwright/orderwright.toml
      ORDERWRIGHT_DATABASE_URL: postgresql://orderwright@/orderwright?host=/run/postgresql
      ORDERWRIGHT_WEB_PROXY: ${WEB_PROXY:-172.16.0.0/12} # a proxy on the host connects through Docker's gateway
    volumes:
      - ./settings:/etc/orderwright
      - state:/var/lib/orderwright
      - socket:/run/postgresql
    depends_on:
      postgres: {condition: service_healthy}
    restart: unless-stopped
    stop_grace_period: 40s # more than grace_s, which is 25
    read_only: true
    tmpfs:
      - /run/orderwright:uid=10001,gid=10001,mode=0700
      - /tmp:mode=1777
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    mem_limit: 1g
    logging: &logging
      driver: json-file
      options: {max-size: 10m, max-file: "5"}

  postgres:
    image: postgres:18 # the volume works only with this major version; see docs/operations/postgres-upgrade.md to upgrade
    command: [postgres, -c, max_locks_per_transaction=256]
    network_mode: none # clients need the volume `socket`, which replaces a password
    environment:
      POSTGRES_USER: orderwright
      POSTGRES_HOST_AUTH_METHOD: trust
      PGDATA: /var/lib/postgresql/data # without the version in the path, another major version refuses to start
    volumes:
      - postgres:/var/lib/postgresql/data
      - socket:/var/run/postgresql
    restart: unless-stopped
    stop_grace_period: 60s
    shm_size: 256m
    logging: *logging
    healthcheck: # uses TCP, because the temporary server during initialization listens only on its socket
      test: ["CMD", "pg_isready", "-q", "-h", "127.0.0.1", "-U", "orderwright"]
      interval: 2s
      timeout: 5s
      start_period: 60s
      retries: 10

volumes:
  postgres:
  socket:
  state: # the erasure log and cached live settings; keep this volume when you restore the database
