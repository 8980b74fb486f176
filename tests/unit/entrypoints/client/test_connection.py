"""The Python clients warn before they create a database by accident."""

from orderwright.entrypoints.client.connection import open_runtime


def test_only_a_new_embedded_database_causes_a_warning(tmp_path, monkeypatch, caplog):
    monkeypatch.delenv("DATABASE_URL", raising=False)
    monkeypatch.setenv("ORDERWRIGHT_DATA_DIR", str(tmp_path))
    open_runtime(database_url="postgresql:///unused").close()  # a runtime connects on first use
    open_runtime().close()
    (tmp_path / "postgres").mkdir()
    open_runtime().close()
    assert [f"new, empty database in {tmp_path}" in message for message in caplog.messages] == [True]
