"""In-memory fake of `LabelFiles`, without a retention period."""

from collections.abc import Mapping
from functools import partial

from orderwright.application.pipeline.ports.shipping_labels import EncryptedLabel
from tests.kit.memory.undo_log import UndoLog


class MemoryLabelFiles:
    """The label files of a `MemoryStore`, which change in its transactions."""

    def __init__(self, changes: UndoLog) -> None:
        self._changes = changes
        self._files: dict[str, EncryptedLabel] = {}

    def add(self, files: Mapping[str, EncryptedLabel]) -> None:
        with self._changes.atomic():
            for key in files.keys() - self._files.keys():
                self._changes.on_rollback(partial(self._files.pop, key))
                self._files[key] = files[key]

    def get(self, key: str) -> EncryptedLabel | None:
        with self._changes.atomic():
            return self._files.get(key)
