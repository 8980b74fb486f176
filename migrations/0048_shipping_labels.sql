-- Label data outside the event log. `key` is the idempotency key of the label request.

-- Label files are large and contain addresses. Each is encrypted with the key of the customer `owner`.
CREATE TABLE label_documents (
    key        text PRIMARY KEY,
    owner      text NOT NULL,
    media_type text NOT NULL,
    ciphertext bytea NOT NULL,
    stored_at  timestamptz NOT NULL DEFAULT clock_timestamp()
);
ALTER TABLE label_documents ALTER ciphertext SET STORAGE EXTERNAL; -- ciphertext does not compress
CREATE INDEX label_documents_by_age ON label_documents (stored_at);

-- EasyPost has no idempotency keys, but sells one label per shipment. Workers store the shipment before they buy.
CREATE TABLE carrier_shipments (
    key         text PRIMARY KEY,
    shipment_id text NOT NULL UNIQUE,
    tracking    text,
    created_at  timestamptz NOT NULL DEFAULT clock_timestamp()
);
CREATE INDEX carrier_shipments_by_tracking ON carrier_shipments (tracking);

-- Older processes cannot read the new label events.
SELECT end_older_processes();
