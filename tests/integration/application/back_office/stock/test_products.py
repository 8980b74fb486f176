"""The names of products: their read model, the search for SKUs, and the lines that edits and exchanges add."""

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import psycopg
import pytest
from msgspec.structs import replace

from orderwright import commands
from orderwright.application.back_office.stock.products import save_names
from orderwright.application.pipeline.commands.result import KeyConflict, Status
from orderwright.application.pipeline.ports.bundles import RecipeChange
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.bundles import Component, expand_lines
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order import OrderEdited
from orderwright.domain.process import Policy
from orderwright.domain.values import OrderLine
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.person_keys import PostgresPersonKeys
from orderwright.infrastructure.postgres.projections import rebuild, verify
from orderwright.infrastructure.postgres.projections.builtin_projections import READ_MODELS
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import envelopes, store_events
from tests.kit.orders import NOON, an_order, eur
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.shop.pipeline import drive
from tests.kit.waiting import await_that

ENGRAVED = "Mug, engraved for Greta"
NAMES = "SELECT sku, name FROM product_names_v1"
BLOCKED_TABLES = """SELECT relation::regclass::text FROM pg_locks
    WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode IN ('ExclusiveLock', 'AccessExclusiveLock')"""
SET = (Component(sku="cup", quantity=2), Component(sku="tray", quantity=1, name="Oak tray"))


def line(sku, name="", number=1, **fields):
    return OrderLine(number=number, sku=encode_id(sku), name=name, quantity=1, amount=1000, **fields)


def history():
    components, bundles = expand_lines([line("set", "Tea set")], {"set": SET}, 2)
    edit = OrderEdited(number=1, units=(), lines=(line("lid", "Lid", 3),), total=eur(3000), stood_down=(), at=NOON)
    return [
        ("order-a", an_order(line("cup", "Old cup"), line("guide", "Care guide", 2, digital=True), order_id="a")),
        ("order-b", an_order(line("cup", "Cup"), line("cup", "Blue cup", 2), order_id="b")),
        ("order-c", an_order(*components, order_id="c", bundles=bundles)),
        ("order-d", an_order(line("guide", digital=True), line("font", "", 2, digital=True), order_id="d")),
        ("order-e", an_order(line("typo"), order_id="e")),
        ("order-a", edit),
    ]


LATEST = {"cup": "Cup", "guide": "Care guide", "set": "Tea set", "tray": "Oak tray", "font": "", "lid": ""}


@pytest.fixture
def make_runtime(database):
    with ExitStack() as stack:
        yield lambda **settings: stack.enter_context(
            Runtime(load({"database_url": database, "broker_url": "memory://", **settings})[0])
        )


@pytest.mark.parametrize("page", [1, 100])
def test_the_latest_name_wins_and_a_line_without_a_name_erases_none(database, page):
    store_events(database, history())
    catch_up(database, page=page, models=["overview"])
    assert dict(execute(database, NAMES)) == LATEST
    assert verify(database, ["overview"]) == []


def test_a_partition_that_lags_does_not_bring_an_old_name_back(database):
    with psycopg.connect(database) as connection:
        for envelope in reversed(list(envelopes(history()[:2]))):
            READ_MODELS["overview"].apply(PostgresRowStore(connection), [envelope])
    assert dict(execute(database, NAMES))["cup"] == "Cup"


def test_the_migrations_derive_the_names_from_existing_orders_without_erased_or_copied_text(database):
    engraved = an_order(line("mug", ENGRAVED), order_id="f")
    engraved = replace(engraved, person=replace(engraved.person, owner="greta"))
    copied = OrderEdited(number=1, units=(), lines=(line("mug", ENGRAVED, 3),), total=eur(3000), stood_down=(), at=NOON)
    replacement = replace(an_order(line("mug", ENGRAVED), order_id="g"), total=eur(0))
    store_events(database, [*history(), ("order-f", engraved), ("order-b", copied), ("order-g", replacement)])
    execute(database, "INSERT INTO person_keys (owner, master, erased_at) VALUES ('greta', '', now())")
    catch_up(database, models=["overview"])
    store_events(database, [("order-h", an_order(line("cup", "Not projected yet"), order_id="h"))])
    execute(database, "TRUNCATE product_names_v1, product_languages_v1")
    for name in ("existing_product_names", "names_from_orders"):
        [backfill] = ROOT.glob(f"migrations/*_{name}.sql")
        with psycopg.connect(database) as connection:
            connection.execute(backfill.read_bytes())
            assert connection.execute(BLOCKED_TABLES).fetchall() == []  # so the intake works while it reads all events
    assert dict(execute(database, NAMES)) == LATEST | {"mug": ""}
    assert verify(database, ["overview"]) == []


def test_an_erasure_removes_a_name_that_a_projector_has_not_committed_yet(database):
    engraved = an_order(line("mug", ENGRAVED), order_id="f")
    events = [("order-f", replace(engraved, person=replace(engraved.person, owner="greta")))]
    store_events(database, events)
    execute(database, "INSERT INTO person_keys (owner, master, wrapped) VALUES ('greta', '', 'key')")
    [(position,)] = execute(database, "SELECT position FROM events")
    [envelope] = envelopes(events)
    assert envelope.position == position
    blocked = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"

    with ThreadPoolExecutor() as pool, psycopg.connect(database) as projector:
        READ_MODELS["overview"].apply(PostgresRowStore(projector), [envelope])
        erasure = pool.submit(execute, database, "UPDATE person_keys SET wrapped = NULL, erased_at = now()")
        await_that(lambda: erasure.done() or execute(database, blocked))
    erasure.result()

    assert execute(database, NAMES) == [("mug", "")]
    assert execute(database, "SELECT name FROM product_languages_v1") == [("",)]


def test_an_erasure_succeeds_while_a_replay_switches_the_names(database, monkeypatch):
    engraved = an_order(line("mug", ENGRAVED), order_id="f")
    store_events(database, [("order-f", replace(engraved, person=replace(engraved.person, owner="greta")))])
    execute(database, "INSERT INTO person_keys (owner, master, wrapped) VALUES ('greta', '', 'key')")
    catch_up(database, models=["overview"])
    blocked = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    erasures = []

    def erase_before_the_commit(point):
        if point == "before_switch_commit":
            erasures.append(pool.submit(PostgresPersonKeys(keys.connection).destroy, ["greta"]))
            await_that(lambda: execute(database, blocked))

    monkeypatch.setattr(rebuild, "reach", erase_before_the_commit)
    with closing(Database(database)) as keys, ThreadPoolExecutor() as pool:
        replay(rebuild.PostgresRebuild(database, ["overview"]))
        assert [erasure.result() for erasure in erasures] == [1]
    for schema in ("public", "orderwright_previous"):
        assert execute(database, f"SELECT name FROM {schema}.product_names_v1") == [("",)]


def test_staff_find_a_sku_by_its_name_in_any_language_and_see_the_one_in_the_shops(database, make_runtime):
    names = {"en": "T-shirt, navy", "de": "T-Shirt, dunkelblau", "fr": "T-shirt bio, marine"}
    orders = [an_order(line("tee", name), order_id=language, language=language) for language, name in names.items()]
    store_events(database, [(f"order-{order.order_id}", order) for order in orders])
    catch_up(database, models=["overview"])
    products = make_runtime().queries.products
    assert [products.search(word, 5) for word in ("navy", "dunkelblau", "marine", "shirt")] == [["tee"]] * 4
    assert [products.names(["tee"], language)["tee"] for language in ("", "de", "it")] == list(names.values())
    assert products.catalog_names(["tee"]) == {}


def test_the_settings_come_before_a_connected_shop_and_that_before_a_delivery(make_runtime):
    products = make_runtime(products={"cup": {"name": "Configured"}}).queries.products
    save_names(products.catalog, {"cup": "Listed", "pot": "Listed"}, shop="main")
    save_names(products.catalog, {"cup": "Delivered", "pot": "Delivered", "lid": "Old", "tray": " "})
    save_names(products.catalog, {"lid": " Glass\n lid\0"})
    expected = {"cup": "Configured", "pot": "Listed", "lid": "Glass lid"}
    assert products.catalog_names([*expected, "tray"]) == products.names([*expected, "tray"]) == expected


def test_products_are_found_by_sku_and_by_name_and_unknown_skus_get_the_nearest_match(shop, database, make_runtime):
    names = {"TEE-NAVY-S": "T-shirt, navy, S", "TEE-NAVY-M": "T-shirt (navy), M", "ЧАЙ 1": "Зелёный чай", "cup": "Cup"}
    shop.place_lines("o1", *(line(sku, name, number) for number, (sku, name) in enumerate(names.items(), 1)))
    for sku, units, warehouse in (("TEE-NAVY-S", 3, "north"), ("TEE-NAVY-S", 4, "south"), ("cup", 5, "north")):
        shop.receive(sku, units, warehouse)
    shop.receive("tray", 9)
    shop.store.bundles.save([RecipeChange("set", SET, "defined")], "test")
    catch_up(database)
    supplier = {"id": "print", "track_stock": False, "skus": ["POSTER"]}
    products = make_runtime(
        products={"cup": {"name": "Stoneware mug"}, "TEE-NAVY-S": {"weight_g": 150}, "*": {"name": "Any"}},
        warehouses=[{"id": "north"}, supplier],
    ).queries.products

    assert products.names(["cup", "TEE-NAVY-S", "tray", "x"]) == {
        "cup": "Stoneware mug",
        "TEE-NAVY-S": names["TEE-NAVY-S"],
    }
    assert products.suggest("tee-n", 10) == [
        ("TEE-NAVY-M", names["TEE-NAVY-M"], None),
        ("TEE-NAVY-S", names["TEE-NAVY-S"], 7),
    ]
    assert products.suggest("se", 10) == [("set", "", 2)]
    searches = {
        "(NAVY) shirt": ["TEE-NAVY-M"],
        "зелёный": ["ЧАЙ 1"],
        "чай 1": ["ЧАЙ 1"],
        "зелёный shirt": [],
        "mug": ["cup"],
        "pos": ["POSTER"],
    }
    searches |= {text: [] for text in ("%", "_", ".*", "\\", "[", "ß", "\0")}
    assert {text: products.search(text, 10) for text in searches} == searches
    assert products.search("t", 2) == ["TEE-NAVY-M", "TEE-NAVY-S"]
    assert products.unknown(["tray", "set", "POSTER", "tee-navy-s", "EE-NAVY-S", "POTSER", "lamp", "*"]) == {
        "tee-navy-s": "The SKU tee-navy-s is unknown. Did you mean TEE-NAVY-S (T-shirt, navy, S)?",
        "EE-NAVY-S": "The SKU EE-NAVY-S is unknown. Did you mean TEE-NAVY-S (T-shirt, navy, S)?",
        "POTSER": "The SKU POTSER is unknown. Did you mean POSTER?",
        "lamp": "The SKU lamp is unknown.",
        "*": "The SKU * is unknown.",
    }


def test_an_edit_stores_the_names_and_its_repeat_is_a_duplicate_after_a_name_changed(shop, database, make_runtime):
    shop.policy = Policy(sender="person")
    shop.place_lines("other", line("lid", ENGRAVED), line("set", ENGRAVED, 2), line("mug", ENGRAVED, 3))
    save_names(make_runtime().queries.products.catalog, {"lid": "Lid", "set": "Tea set", "cup": "Cup"})
    shop.place_lines("o1", line("pot", "Pot"))
    shop.store.bundles.save([RecipeChange("set", SET, "defined")], "test")
    catch_up(database)
    entered = {"set": "", "lid": "Own", "mug": ""}
    add = [commands.NewLine(sku=sku, name=name, quantity=1, amount=0) for sku, name in entered.items()]
    edit = commands.EditOrder("o1", swap=[commands.Swap(line=1, sku="lid")], add=add)

    make_runtime().handler().execute(edit, actor="staff", key="k")

    lines = shop.view("o1").order.editing
    assert [line.name for line in lines.ordered_lines()] == ["Lid", "Tea set", "Own", ""]
    assert [line.name for line in lines.lines if line.bundle] == ["Cup", "Oak tray"]
    handler = make_runtime(products={"lid": {"name": "Glass lid"}}).handler()
    assert handler.execute(edit, actor="staff", key="k").status is Status.DUPLICATE
    renamed = commands.EditOrder("o1", swap=[commands.Swap(line=1, sku="lid", name="Other")], add=add)
    with pytest.raises(KeyConflict):
        handler.execute(renamed, actor="staff", key="k")


@pytest.mark.parametrize(("names", "expected"), [(None, "Teapot"), ({1: "Teekanne"}, "Teekanne")])
def test_an_exchange_stores_the_name_of_the_new_product(shop, make_runtime, names, expected):
    shop.receive("cup")
    shop.place_lines("o1", line("cup", "Cup"))
    shop.worker()
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    handler = make_runtime(products={"pot": {"name": "Teapot"}}).handler()
    handler.execute(commands.CreateReturn("o1", lines={1: 1}), actor="staff")
    exchange = commands.ReceiveReturn("o1", number=1, restock=False, resolution="replace", skus={1: "pot"}, names=names)
    handler.execute(exchange, actor="staff", key="k")
    assert [line.name for line in shop.view("o1-R1").placed.lines] == [expected]
    assert handler.execute(exchange, actor="staff", key="k").status is Status.DUPLICATE
    with pytest.raises(KeyConflict):
        handler.execute(dataclasses.replace(exchange, names={1: "Other"}), actor="staff", key="k")
