"""`migrate grants --existing` gives each role what naming it would, and leaves other roles alone."""

import secrets

import pytest

from tests.kit.postgres.backups import execute
from tests.kit.program import Program
from tests.system.upgrade.releases import (
    FIRST_RELEASE,
    PREVIOUS_RELEASE,
    RELEASE_0_5_0,
    checkout_release,
)

KINDS = ("writer", "projector", "reader", "broker")
PRIVILEGES = """SELECT grantee::regrole::text, relname, privilege_type FROM pg_class, aclexplode(relacl)
    WHERE grantee NOT IN (0, relowner)"""


@pytest.fixture
def roles(empty_database):
    names = {kind: f"ow_{secrets.token_hex(4)}" for kind in (*KINDS, "keys", "second reader", "custom")}
    for name in names.values():
        execute(empty_database, f"CREATE ROLE {name}")
    yield names
    for name in names.values():
        execute(empty_database, f"DROP OWNED BY {name}; DROP ROLE {name}")


@pytest.mark.parametrize(
    ("release", "kinds"),
    [
        pytest.param(FIRST_RELEASE, KINDS, marks=pytest.mark.night),
        pytest.param(RELEASE_0_5_0, (*KINDS, "keys"), marks=pytest.mark.night),
        (PREVIOUS_RELEASE, (*KINDS, "keys")),
    ],
)
def test_the_roles_of_an_earlier_release_get_the_same_grants(empty_database, roles, tmp_path, release, kinds):
    def grant_by_name(program):
        assert program.call("migrate", "grants", *(f"--{kind}={roles[kind]}" for kind in kinds)).code == 0
        assert program.call("migrate", "grants", f"--reader={roles['second reader']}").code == 0

    environment = {"DATABASE_URL": empty_database}
    old = checkout_release(release, tmp_path / "old", environment)
    assert old.call("migrate", "up").code == 0
    grant_by_name(old)
    execute(empty_database, f"GRANT SELECT ON events TO {roles['custom']}")

    new = Program(tmp_path, environment)
    assert new.call("migrate", "up").code == 0
    result = new.call("migrate", "grants", "--existing")
    assert result.code == 0, result
    assert result.err.count("skipped") == 1
    assert f"skipped {roles['custom']}" in result.err
    granted = set(execute(empty_database, PRIVILEGES))
    assert [row[1:] for row in granted if row[0] == roles["custom"]] == [("events", "SELECT")]
    grant_by_name(new)
    assert set(execute(empty_database, PRIVILEGES)) == granted
    assert new.call("migrate", "grants", "--existing", f"--reader={roles['custom']}").code == 2


def test_the_migrations_grant_their_new_tables_to_writers_projectors_and_readers_only(empty_database, roles, tmp_path):
    environment = {"DATABASE_URL": empty_database}
    old = checkout_release(PREVIOUS_RELEASE, tmp_path / "old", environment)
    assert old.call("migrate", "up").code == 0
    assert old.call("migrate", "grants", *(f"--{kind}={roles[kind]}" for kind in (*KINDS, "keys"))).code == 0
    execute(empty_database, f"GRANT SELECT ON events TO {roles['custom']}")
    execute(empty_database, f"REVOKE DELETE ON bundles FROM {roles['writer']}")
    before = set(execute(empty_database, PRIVILEGES))

    new = Program(tmp_path, environment)
    assert new.call("migrate", "up", "--no-refill").code == 0
    migrated = set(execute(empty_database, PRIVILEGES))
    assert migrated >= before
    assert {role for role, *_ in migrated - before} == {roles["writer"], roles["projector"], roles["reader"]}

    assert new.call("migrate", "grants", "--existing").code == 0
    changed = set(execute(empty_database, PRIVILEGES)) ^ migrated
    assert {row for row in changed if row[0] != roles["reader"]} == {(roles["writer"], "bundles", "DELETE")}


def test_the_migrations_leave_each_role_the_functions_that_it_used_through_public(empty_database, roles, tmp_path):
    def functions_by_kind():
        query = """SELECT proname FROM pg_proc WHERE proname IN ('awaited_confirmation', 'notice_history', 'is_erased')
            AND has_function_privilege('{}', oid, 'EXECUTE') ORDER BY 1"""
        return {kind: [name for (name,) in execute(empty_database, query.format(role))] for kind, role in roles.items()}

    environment = {"DATABASE_URL": empty_database}
    old = checkout_release(PREVIOUS_RELEASE, tmp_path / "old", environment)
    assert old.call("migrate", "up").code == 0
    assert old.call("migrate", "grants", *(f"--{kind}={roles[kind]}" for kind in (*KINDS, "keys"))).code == 0
    execute(empty_database, f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {roles['custom']}")

    new = Program(tmp_path, environment)
    assert new.call("migrate", "up", "--no-refill").code == 0
    assert functions_by_kind() == {
        "writer": ["awaited_confirmation", "notice_history"],
        "projector": ["awaited_confirmation", "is_erased", "notice_history"],
        "reader": ["awaited_confirmation"],
        "broker": ["awaited_confirmation"],
        "keys": ["awaited_confirmation"],
        "custom": ["awaited_confirmation", "is_erased", "notice_history"],
        "second reader": [],  # it has no privileges
    }
    assert new.call("migrate", "revoke", roles["custom"]).code == 0
    assert functions_by_kind()["custom"] == []


@pytest.mark.parametrize("has_key_access", [True, False])
def test_a_writer_neither_gains_nor_loses_access_to_the_keys(empty_database, roles, tmp_path, has_key_access):
    program = Program(tmp_path, {"DATABASE_URL": empty_database})
    assert program.call("migrate", "up").code == 0
    assert program.call("migrate", "grants", f"--writer={roles['writer']}", f"--keys={roles['keys']}").code == 0
    if has_key_access:
        assert program.call("migrate", "grants", f"--writer={roles['writer']}").code == 0
    else:  # the keys role now has custom privileges
        execute(empty_database, f"GRANT SELECT ON events TO {roles['keys']}")
    before = set(execute(empty_database, PRIVILEGES))
    assert ((roles["writer"], "person_keys", "SELECT") in before) == has_key_access
    assert program.call("migrate", "grants", "--existing").code == 0
    assert set(execute(empty_database, PRIVILEGES)) == before
