"""Tests that the functions which PostgreSQL evaluates during a restore do not depend on the search path."""

import re

import psycopg

# A restore evaluates generated columns, defaults, index expressions, constraints and (with --data-only) triggers.
# A body in the SQL-standard form (`RETURN ...`) has an empty `prosrc`, because PostgreSQL has already resolved its names.
EVALUATED_BY_A_RESTORE = """
    WITH RECURSIVE evaluated AS (
        SELECT refobjid AS oid FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND classid <> 'pg_proc'::regclass
        UNION
        SELECT d.refobjid FROM pg_depend d JOIN evaluated e ON d.objid = e.oid
        WHERE d.classid = 'pg_proc'::regclass AND d.refclassid = 'pg_proc'::regclass)
    SELECT p.proname, p.prosrc FROM pg_proc p JOIN evaluated USING (oid)
    WHERE p.pronamespace = 'public'::regnamespace
      AND NOT EXISTS (SELECT FROM unnest(p.proconfig) AS setting WHERE setting LIKE 'search_path=%')"""
OWN_NAMES = """
    SELECT proname FROM pg_proc WHERE pronamespace = 'public'::regnamespace
    UNION SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace"""


def test_functions_that_a_restore_evaluates_name_no_other_object_of_the_schema(module_database: str) -> None:
    with psycopg.connect(module_database) as connection:
        names = {name for (name,) in connection.execute(OWN_NAMES)}
        bodies = dict(connection.execute(EVALUATED_BY_A_RESTORE).fetchall())
    assert {"letter_group", "events_are_only_sealed"} <= bodies.keys()
    words = {name: set(re.findall(r"\w+", re.sub(r"'[^']*'|--.*", "", body))) for name, body in bodies.items()}
    assert {name: used & names for name, used in words.items() if used & names} == {}
