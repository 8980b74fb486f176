"""The needs-attention list has a stock check if a transfer may have booked units twice."""


def test_a_transfer_with_a_surplus_is_listed_until_its_origin_is_counted(operator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", '[{"id": "north"}, {"id": "south"}]')
    operator.run("stock receive north p,t 20 --delivery d1")
    operator.run("stock transfer north south p,t 10 --delivery t1")
    operator.run("stock receive south p,t 12 --delivery t1")
    [item] = operator.items()
    assert (item.order_id, item.problem) == (None, "The stock of p,t at north may be too high after transfer t1")
    assert item.problem in operator.run("attention list --kind stock_check").stdout
    assert (operator.runtime.queries.attention.counts(), operator.alerts()) == ({"stock_check": 1}, {"stock checks"})
    operator.run(item.command.replace("QUANTITY", "8"))
    assert operator.items() == []
