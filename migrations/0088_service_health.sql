-- When each external service last worked. Workers use it to tell an outage from a failure of one order when there are
-- too few calls to open a circuit breaker.

CREATE TABLE service_health (
    dependency text COLLATE "C" PRIMARY KEY,
    succeeded_at timestamptz,
    failing_since timestamptz
) WITH (fillfactor = 50);

COMMENT ON COLUMN service_health.succeeded_at IS 'when the latest successful call began';
COMMENT ON COLUMN service_health.failing_since IS 'the first failure after that time';
