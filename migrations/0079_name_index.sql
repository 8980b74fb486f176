-- Staff search for customers by name. `name_hashes` holds keyed hashes of the names' terms. They are in the row of the
-- customer's key, so that one statement erases both. `orderwright customers index` adds those of existing orders.

ALTER TABLE person_keys
    ADD COLUMN name_hashes bigint[] NOT NULL DEFAULT '{}',
    ADD CONSTRAINT person_keys_erased_names CHECK (erased_at IS NULL OR name_hashes = '{}');

-- Every search reads the whole pending list, whose default limit is 4,096 kB.
CREATE INDEX person_keys_by_name ON person_keys USING gin (name_hashes) WITH (gin_pending_list_limit = 512)
WHERE name_hashes <> '{}';

CREATE INDEX person_keys_with_names ON person_keys (made_at) WHERE name_hashes <> '{}';
