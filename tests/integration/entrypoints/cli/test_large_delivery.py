"""A delivery file with more SKUs than fit in one transaction."""

import psycopg
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app


def test_file_above_the_limit_is_booked_once_in_parts(database, tmp_path, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.stock.commands.MAX_DELIVERY_ITEMS", 2)
    path = tmp_path / "delivery.csv"
    path.write_text("warehouse,sku,quantity\nMAIN,CUP,1\nMAIN,POT,2\nMAIN,TEA,4\nMAIN,CUP,8\n")
    arguments = ["stock", "receive", "--file", str(path), "--delivery", "d1"]
    first, repeat = (CliRunner().invoke(app, arguments, env={"DATABASE_URL": database}) for _ in range(2))
    assert (first.exit_code, repeat.exit_code) == (0, 0)
    assert "it is recorded in 2 parts" in first.stderr
    assert "3 booked earlier" in repeat.stderr
    with psycopg.connect(database) as connection:
        assert connection.execute("SELECT data -> 'quantity' FROM events ORDER BY stream").fetchall() == [
            (9,),
            (2,),
            (4,),
        ]
