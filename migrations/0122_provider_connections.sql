-- Records the connections to providers, so that workers notice when a setting selects another provider.
-- Older processes do not know the events that assign an order to a provider.

CREATE TABLE provider_connections (
    service text NOT NULL,
    fingerprint text NOT NULL,
    name text NOT NULL,
    number integer NOT NULL,
    provider integer NOT NULL,
    started_at timestamptz,
    changed_at timestamptz,
    head bigint,
    PRIMARY KEY (service, fingerprint),
    UNIQUE (service, number)
);

COMMENT ON TABLE provider_connections IS 'each adapter, URL and key that workers have used; provider is the lowest number of those that lead to the same account';
COMMENT ON COLUMN provider_connections.head IS 'the last event before changed_at, when a worker changed to this connection from another provider';

SELECT end_older_processes();
