"""Run the examples of the Python client guide."""

import asyncio

from tests.docs.page import Page


def test_examples_run_as_one_program(database, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DATABASE_URL", database)
    names = {}
    exec("\n".join(Page("docs/how-to/python-client.md").blocks("python")), names)
    with names["client"]:
        assert asyncio.run(names["order_status"]("SHOP-1")) == "held"
    assert capsys.readouterr().out.splitlines() == ["placed []", "0", "London", "applied", "SHOP-1 OTHER"]
