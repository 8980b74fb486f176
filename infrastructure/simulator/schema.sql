-- The simulator's ledger. Times are Unix milliseconds; amounts are in minor units.
-- Read it while the simulator runs with: file:PATH?mode=ro

-- Idempotency records. `answer` and `status` are NULL until the operation executes. While it is pending, `acted_at` is
-- the future time at which its outcome is revealed.
CREATE TABLE IF NOT EXISTS requests (
    id           INTEGER PRIMARY KEY,
    service      TEXT NOT NULL,               -- payments, carrier, warehouse, mail, risk
    key          TEXT NOT NULL,
    operation    TEXT NOT NULL,
    body_hash    TEXT NOT NULL,
    status       INTEGER,
    answer       TEXT,
    first_at     INTEGER NOT NULL,
    acted_at     INTEGER,
    attempts     INTEGER NOT NULL,
    generation   INTEGER NOT NULL,            -- how many times the key has expired
    forgotten_at INTEGER
) STRICT;
CREATE UNIQUE INDEX IF NOT EXISTS requests_by_key ON requests (service, key) WHERE forgotten_at IS NULL;
CREATE INDEX IF NOT EXISTS requests_forgotten ON requests (service, key) WHERE forgotten_at IS NOT NULL;

CREATE TABLE IF NOT EXISTS authorizations (
    reference  TEXT PRIMARY KEY,
    key        TEXT NOT NULL,
    order_id   TEXT NOT NULL,
    amount     INTEGER NOT NULL CHECK (amount > 0),
    currency   TEXT NOT NULL,
    captured   INTEGER NOT NULL DEFAULT 0 CHECK (captured BETWEEN 0 AND amount),
    voided     INTEGER NOT NULL DEFAULT 0 CHECK (voided BETWEEN 0 AND amount - captured),
    voided_at  INTEGER,
    at         INTEGER NOT NULL,
    expires_at INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS authorizations_by_order ON authorizations (order_id);

-- The amounts that expired authorizations have released. The first call after the expiry adds the row.
CREATE TABLE IF NOT EXISTS expiries (
    authorization TEXT PRIMARY KEY,
    order_id      TEXT NOT NULL,
    amount        INTEGER NOT NULL,
    at            INTEGER NOT NULL
) STRICT;

-- Payment methods that cannot be charged again.
CREATE TABLE IF NOT EXISTS used_tokens (
    order_id TEXT NOT NULL,
    token    TEXT NOT NULL,
    PRIMARY KEY (order_id, token)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS declines (
    key      TEXT NOT NULL,
    order_id TEXT NOT NULL,
    amount   INTEGER NOT NULL,
    currency TEXT NOT NULL,
    code     TEXT NOT NULL,
    hard     INTEGER NOT NULL,
    at       INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS declines_by_order ON declines (order_id);

CREATE TABLE IF NOT EXISTS captures (
    reference     TEXT PRIMARY KEY,
    key           TEXT NOT NULL,
    authorization TEXT NOT NULL REFERENCES authorizations (reference),
    order_id      TEXT NOT NULL,
    amount        INTEGER NOT NULL CHECK (amount > 0),
    currency      TEXT NOT NULL,
    at            INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS captures_by_order ON captures (order_id);

CREATE TABLE IF NOT EXISTS voids (
    reference     TEXT PRIMARY KEY,
    key           TEXT NOT NULL,
    authorization TEXT NOT NULL REFERENCES authorizations (reference),
    order_id      TEXT NOT NULL,
    amount        INTEGER NOT NULL,           -- the amount released
    currency      TEXT NOT NULL,
    at            INTEGER NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS refunds (
    reference     TEXT PRIMARY KEY,
    key           TEXT NOT NULL,
    capture       TEXT NOT NULL REFERENCES captures (reference),
    order_id      TEXT NOT NULL,
    amount        INTEGER NOT NULL CHECK (amount > 0),
    currency      TEXT NOT NULL,
    at            INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS refunds_by_capture ON refunds (capture);
CREATE INDEX IF NOT EXISTS refunds_by_order ON refunds (order_id);

CREATE TABLE IF NOT EXISTS labels (
    tracking       TEXT PRIMARY KEY,
    key            TEXT NOT NULL,
    fulfillment_id TEXT NOT NULL,
    warehouse      TEXT NOT NULL,
    country        TEXT NOT NULL,
    units          INTEGER NOT NULL,
    cost           INTEGER NOT NULL,
    currency       TEXT NOT NULL,
    at             INTEGER NOT NULL,
    refund_key     TEXT,
    refunded_at    INTEGER
) STRICT;
CREATE INDEX IF NOT EXISTS labels_by_fulfillment ON labels (fulfillment_id);

CREATE TABLE IF NOT EXISTS scans (
    tracking     TEXT PRIMARY KEY REFERENCES labels (tracking),
    scan_id      TEXT NOT NULL UNIQUE,
    key          TEXT NOT NULL,
    at           INTEGER NOT NULL,
    delivered_at INTEGER NOT NULL             -- decided at the scan; in transit until then
) STRICT;

CREATE TABLE IF NOT EXISTS picks (
    reference      TEXT PRIMARY KEY,
    key            TEXT NOT NULL,
    fulfillment_id TEXT NOT NULL,
    warehouse      TEXT NOT NULL,
    service        TEXT NOT NULL,
    tracking       TEXT NOT NULL,
    units          TEXT NOT NULL,             -- a JSON array of line, sku and quantity
    missing        TEXT NOT NULL,             -- missing units, in the same format
    due            INTEGER NOT NULL,
    at             INTEGER NOT NULL,
    ready_at       INTEGER NOT NULL,          -- when it ships or is reported short; set on creation
    shipped_at     INTEGER                    -- set by the first request after ready_at
) STRICT;
CREATE INDEX IF NOT EXISTS picks_by_fulfillment ON picks (fulfillment_id);

-- What will happen to an accepted pick that does not simply ship in one box.
CREATE TABLE IF NOT EXISTS pick_plans (
    reference    TEXT PRIMARY KEY REFERENCES picks (reference),
    first_box_at INTEGER,                     -- when one unit leaves ahead of the rest
    corrects     INTEGER NOT NULL,            -- whether early boxes have a wrong tracking number until ready_at
    stop         TEXT                         -- rejected or on_hold: the status from ready_at on
) STRICT;

-- The boxes that have left, for picks that ship in parts.
CREATE TABLE IF NOT EXISTS boxes (
    reference TEXT NOT NULL REFERENCES picks (reference),
    number    INTEGER NOT NULL,
    units     TEXT NOT NULL,                  -- a JSON object of quantities by SKU
    tracking  TEXT NOT NULL,
    at        INTEGER NOT NULL,
    PRIMARY KEY (reference, number)
) STRICT;

CREATE TABLE IF NOT EXISTS stand_downs (
    reference TEXT PRIMARY KEY REFERENCES picks (reference),
    key       TEXT NOT NULL,
    at        INTEGER NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS mails (
    message_id  TEXT PRIMARY KEY,
    key         TEXT NOT NULL,
    order_id    TEXT NOT NULL,
    customer_id TEXT NOT NULL,
    template    TEXT NOT NULL,
    facts       TEXT NOT NULL,                -- a JSON object
    at          INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS mails_by_order ON mails (order_id);

CREATE TABLE IF NOT EXISTS risk_answers (
    key      TEXT NOT NULL,
    order_id TEXT NOT NULL,
    decision TEXT NOT NULL,
    score    INTEGER NOT NULL,
    at       INTEGER NOT NULL
) STRICT;

-- Log of all calls, including those without effect. Tests use it to check call rates.
CREATE TABLE IF NOT EXISTS calls (
    at        INTEGER NOT NULL,
    operation TEXT NOT NULL,
    subject   TEXT NOT NULL,                  -- idempotency key, tracking number or pick reference
    fault     TEXT
) STRICT;

-- Injected faults and behavior changes, for diagnosing a test run.
CREATE TABLE IF NOT EXISTS faults (
    operation TEXT NOT NULL,
    fault     TEXT NOT NULL,
    count     INTEGER NOT NULL,
    PRIMARY KEY (operation, fault)
) STRICT;

CREATE TABLE IF NOT EXISTS controls (
    at        INTEGER NOT NULL,
    behaviour TEXT NOT NULL                   -- the complete new configuration, as JSON
) STRICT;
