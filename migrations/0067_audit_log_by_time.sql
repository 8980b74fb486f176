-- The export of a period of the audit log reads only the entries of that period.

CREATE INDEX ON decisions_v1 (at, position);
CREATE INDEX ON breaker_transitions (at, id);
CREATE INDEX ON web_openings (at, id);
