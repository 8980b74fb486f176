"""Test editing live settings and reading their history."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from orderwright.application.pipeline.ports.settings_store import Revision, StaleVersion
from orderwright.application.pipeline.settings.editor import Difference, SettingsEditor, assign, differences, remove
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from tests.kit.memory.settings_store import MemorySettings


class FaultyStore(MemorySettings):
    """A settings store that simulates concurrent writes and lost responses."""

    def __init__(self) -> None:
        super().__init__(lambda: datetime.now(UTC))
        self.concurrent_writes = 0
        self.lost_responses = 0

    def change(self, expected: int, values: Any, *, who: str, why: str, request: str) -> Revision:
        if self.concurrent_writes:
            self.concurrent_writes -= 1
            now = self.read()
            rival = {**now.values, "rival": self.concurrent_writes}
            super().change(now.version, rival, who="rival", why="why", request=f"{request}-{self.concurrent_writes}")
        revision = super().change(expected, values, who=who, why=why, request=request)
        if self.lost_responses:
            self.lost_responses -= 1
            raise StoreUnavailable("no answer")
        return revision


@pytest.fixture
def store() -> FaultyStore:
    return FaultyStore()


@pytest.fixture
def editor(store: FaultyStore) -> SettingsEditor:
    return SettingsEditor(store, lambda values: values)


def put(editor: SettingsEditor, **values: Any) -> Revision:
    return editor.change(lambda _: values, who="cli:ada", why="why")[1]


@pytest.mark.parametrize(
    ("name", "text", "after"),
    [
        ("batch", "5", {"batch": 5}),
        ("intake_open", "false", {"intake_open": False}),
        ("paused", "label, capture", {"paused": ["label", "capture"]}),
        ("paused", "", {"paused": []}),
        ("paused", '["label"]', {"paused": ["label"]}),
        ("rates.payment", "2.5", {"rates": {"payment": 2.5}}),
        ("retries.payment.attempts", "3", {"retries": {"payment": {"attempts": 3}}}),
        ("batch", "many", {"batch": "many"}),
    ],
)
def test_assign_parses_values_and_dotted_names(name: str, text: str, after: Any) -> None:
    assert assign({}, name, text) == after
    assert remove(after, name) == {} or "." in name


def test_edits_preserve_sibling_settings() -> None:
    before: Any = {"rates": {"mail": 1, "payment": 2}, "batch": 3}
    assert assign(before, "rates.payment", "9") == {"rates": {"mail": 1, "payment": 9}, "batch": 3}
    assert remove(before, "rates.payment") == {"rates": {"mail": 1}, "batch": 3}
    assert before == {"rates": {"mail": 1, "payment": 2}, "batch": 3}


@pytest.mark.parametrize("name", ["batch", "rates.mail", "retries.payment.attempts", "paused.label"])
def test_removing_an_unset_setting_fails(name: str) -> None:
    with pytest.raises(CommandRefused, match="has no runtime override"):
        remove({"rates": {"payment": 1}, "paused": ["label"]}, name)


def test_scalar_setting_cannot_have_nested_values() -> None:
    with pytest.raises(CommandRefused, match="batch is a single setting and has no nested settings"):
        assign({"batch": 5}, "batch.size", "6")


def test_differences_are_listed_by_dotted_name() -> None:
    before: Any = {"batch": 1, "rates": {"mail": 1, "risk": 1}}
    after: Any = {"batch": 2, "rates": {"mail": 1, "payment": 1}}
    assert differences(before, after) == [
        Difference(name="batch", before=1, after=2),
        Difference(name="rates.payment", before=None, after=1),
        Difference(name="rates.risk", before=1, after=None),
    ]


def test_edit_is_reapplied_after_a_concurrent_change(store: FaultyStore, editor: SettingsEditor) -> None:
    store.concurrent_writes = 2
    before, after = editor.change(lambda values: assign(values, "batch", "5"), who="cli:ada", why="why")
    assert (before.version, after.version, after.values) == (2, 3, {"rival": 0, "batch": 5})


def test_edit_with_a_stale_expected_version_fails(store: FaultyStore, editor: SettingsEditor) -> None:
    put(editor, batch=1)
    store.concurrent_writes = 1
    with pytest.raises(StaleVersion):
        editor.change(lambda values: assign(values, "batch", "5"), who="cli:ada", why="why", expect=1)
    with pytest.raises(StaleVersion):
        editor.change(lambda values: assign(values, "batch", "5"), who="cli:ada", why="why", expect=1)
    assert store.read().values == {"batch": 1, "rival": 0}


def test_change_is_applied_once_despite_lost_responses(store: FaultyStore, editor: SettingsEditor) -> None:
    store.lost_responses = 2
    assert put(editor, batch=1).version == 1
    assert store.read().version == 1


def test_unchanged_values_create_no_version(store: FaultyStore, editor: SettingsEditor) -> None:
    put(editor, batch=1)
    assert put(editor, batch=1).version == 1


def test_invalid_settings_are_not_stored(store: FaultyStore) -> None:
    def reject(_: Any) -> Any:
        raise CommandRefused("no")

    with pytest.raises(CommandRefused):
        put(SettingsEditor(store, reject), batch=1)
    assert store.read() == Revision()


def test_history_does_not_depend_on_page_size(editor: SettingsEditor, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(7):
        put(editor, batch=number)
    for size in (1, 2, 3, 7, 200):
        monkeypatch.setattr("orderwright.application.pipeline.settings.editor.PAGE", size)
        history = list(editor.history(5))
        assert [change.version for change, _ in history] == [7, 6, 5, 4, 3]
        assert [diff[0].before for _, diff in history] == [5, 4, 3, 2, 1]
        assert [change.version for change, _ in editor.history(50, 3)] == [2, 1]


def test_history_handles_gaps_in_version_numbers(store: FaultyStore, editor: SettingsEditor) -> None:
    for number in (1, 2):
        put(editor, batch=number)
    first, second = store._changes
    store._changes = [replace(first, version=1_000_000), replace(second, version=1_000_002)]
    history = [(change.version, [diff.before for diff in changed]) for change, changed in editor.history(50)]
    assert history == [(1_000_002, [1]), (1_000_000, [None])]


def test_origins_give_the_last_change_of_each_setting(editor: SettingsEditor) -> None:
    put(editor, batch=1, rates={"mail": 1})
    put(editor, batch=2, rates={"mail": 1})
    last = put(editor, batch=2, rates={"mail": 2})
    put(editor, batch=2, rates={"mail": 2}, attempts=3)
    origins = editor.origins(editor.current())
    assert {name: change.version for name, change in origins.items()} == {
        "batch": 2,
        "rates": last.version,
        "attempts": 4,
    }


def test_earlier_revision_can_be_read(editor: SettingsEditor) -> None:
    put(editor, batch=1)
    put(editor, batch=2)
    assert editor.at(1).values == {"batch": 1}
    assert editor.at(0) == Revision()
    with pytest.raises(CommandRefused, match="no version 3"):
        editor.at(3)
