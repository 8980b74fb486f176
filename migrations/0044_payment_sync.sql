-- Workers poll the payment provider's event list and compare payments with the provider's state.
-- Older processes know neither the new events nor the step `sync`.

CREATE TABLE provider_event_cursor (
    single_row boolean PRIMARY KEY DEFAULT true CHECK (single_row),
    newest_event_at timestamptz NOT NULL,
    started_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    succeeded_at timestamptz NOT NULL DEFAULT clock_timestamp()
);

ALTER TABLE hints ADD COLUMN captured bigint, ADD COLUMN closed boolean NOT NULL DEFAULT false;

SELECT end_older_processes();
