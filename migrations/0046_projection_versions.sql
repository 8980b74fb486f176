-- Custom projections, resumable replays and rollback. A projection has up to three sets of tables: the live ones, those
-- that a replay builds in orderwright_build, and those that the last switch moved to orderwright_previous.

CREATE SCHEMA orderwright_previous;

CREATE TABLE projection_versions (
    name text COLLATE "C" NOT NULL,
    slot text NOT NULL CHECK (slot IN ('live', 'build', 'previous')),
    version integer NOT NULL,
    tables jsonb NOT NULL,
    fingerprint text NOT NULL,
    positions bigint[] NOT NULL,
    PRIMARY KEY (name, slot)
);

COMMENT ON TABLE projection_versions IS 'a built-in projection without a live row has version 1';
COMMENT ON COLUMN projection_versions.fingerprint IS 'a hash of the code; a replay resumes only with the same code';
COMMENT ON COLUMN projection_versions.positions IS 'one per partition; for live tables, see checkpoints instead';

ALTER TABLE checkpoints ADD COLUMN traceback text NOT NULL DEFAULT '';
