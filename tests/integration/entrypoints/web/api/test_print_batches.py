"""Print labels and packing slips through both `Client` transports and the CLI."""

import re
from base64 import b64decode
from urllib.request import Request, urlopen

import pytest
from typer.testing import CliRunner

from orderwright import Client, commands
from orderwright.application.back_office.shipping import label_and_slip_batches
from orderwright.application.back_office.shipping.barcodes import find_parcel
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import Address
from orderwright.entrypoints.cli.registry import app
from tests.kit.fixtures.labels import buy, labels  # noqa: F401 - a fixture
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.api_server import api_server


@pytest.fixture(autouse=True)
def _parcel_with_label(shop, labels, database):  # noqa: F811 - a fixture
    buy(shop)
    catch_up(database)


def images(content):
    return [b64decode(data).decode() for data in re.findall(rb'base64,([^"]+)', content)]


def test_a_batch_has_each_parcel_once_names_the_others_and_is_logged(client, shop):
    batch = client.print_labels("o1", "#2026/7", parcels=["o1/1", "o1/2"])
    [image] = images(batch.content)
    assert shop.view("o1").fulfillments[1].tracking in image
    assert [(item.order_id, item.number) for item in batch.skipped] == [("#2026/7", None), ("o1", 2)]
    slips = client.print_slips(pick_list=True)
    assert batch.parcels == slips.parcels == ("o1/1",)
    assert "Test &lt;Customer&gt; &amp; Söhne" in slips.content.decode()
    assert client.print_slips(pick_list=True, warehouse="OTHER").content == b""
    assert shop.store.sql("SELECT who, what FROM web_openings WHERE what ~ 'order o' ORDER BY id") == [
        ("api:shop", "label of parcel 1 of order o1"),
        ("api:shop", "slip of order o1"),
    ]
    barcode = re.search(r"<figcaption>(\d+)", slips.content.decode())[1]
    assert find_parcel(shop.store, barcode) == ("o1", 1)
    for wrong in (f"{int(barcode) + 1:016}", f"{int(barcode) + 10**6:016}", "0" * 16, "9" * 24, "9" * 40):
        assert find_parcel(shop.store, wrong) is None
    for parcels, message in (([], "choose what to print"), (["o1"], "a slash"), (["o1/1"] * 201, "limited to 200")):
        with pytest.raises(CommandRefused, match=message):
            client.print_labels(parcels=parcels)


def test_a_label_is_withheld_as_soon_as_the_order_changes(shop, database):
    def assert_withheld(reason):
        batch = client.print_labels("o1")
        assert batch.content == b""
        assert reason in batch.skipped[0].reason
        assert b"Do not ship" in client.print_slips("o1").content

    with Client.connect(database) as client:
        address = Address(name="Test Customer", street="2 New Street", postal_code="10115", city="Berlin", country="DE")
        client.execute(commands.ChangeAddress("o1", address=address))
        assert_withheld("the address has changed")
        drive(shop, lambda: shop.event_types("o1").count("PickAccepted") == 2, wake_ready_jobs=True)
        [image] = images(client.print_labels("o1").content)
        assert "2 New Street" in image
        client.execute(commands.HoldOrder("o1", reason="OTHER"))
        assert_withheld("on hold")
        client.execute(commands.CancelOrder("o1", reason="customer"))
        assert_withheld("cancelled")


def test_the_cli_writes_a_private_file_and_reports_skipped_parcels(database, tmp_path, monkeypatch):
    def run(*arguments):
        return CliRunner().invoke(app, ["parcels", *arguments], env={"DATABASE_URL": database})

    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "labels.html"
    assert (run("labels", "o1", "--parcel", "2").exit_code, file.exists()) == (3, False)
    assert "use --file out.html" in run("labels", "--file", "out.pdf").output
    partial = run("labels", "o1", "o2")
    assert "skipped o2: there is no order o2" in partial.output
    assert (partial.exit_code, len(images(file.read_bytes())), file.stat().st_mode & 0o777) == (4, 1, 0o600)
    slips = run("slips", "--file", "-")
    assert (slips.exit_code, "1 Test Street" in slips.stdout) == (0, True)


def test_unprinted_selects_each_document_once_and_a_reprint_adds_no_event(client, shop):
    client.call("get_parcel_label", order_id="o1", number=1)
    assert client.print_labels(pick_list=True, unprinted=True).parcels == ()
    assert client.print_labels("o1", unprinted=True).content == b""
    assert [client.print_slips(pick_list=True, unprinted=True).parcels for _ in range(2)] == [("o1/1",), ()]
    assert client.print_labels(pick_list=True).parcels == client.print_slips("o1").parcels == ("o1/1",)
    assert shop.event_types("o1").count("ParcelPrinted") == 2


@pytest.mark.parametrize("method", ["print_labels", "print_slips"])
def test_two_simultaneous_requests_for_the_unprinted_parcels_get_each_parcel_once(database, monkeypatch, method):
    def let_the_other_request_win(*arguments, **options):
        monkeypatch.undo()
        assert getattr(client, method)(pick_list=True, unprinted=True).parcels == ("o1/1",)
        return record_printed(*arguments, **options)

    monkeypatch.setattr(label_and_slip_batches, "record_printed", let_the_other_request_win)
    with Client.connect(database) as client:
        batch = getattr(client, method)(pick_list=True, unprinted=True)
    assert (batch.parcels, batch.content) == ((), b"")


def test_a_head_request_marks_nothing_as_printed(database, shop):
    with api_server(database) as server:
        for path in ("orders/o1/parcels/1/label", "labels?order_id=o1", "packing-slips?order_id=o1"):
            headers = {"Authorization": f"Bearer {server.token}"}
            with urlopen(
                Request(f"{server.url}/api/v1/{path}", headers=headers, method="HEAD"), timeout=30
            ) as response:
                assert response.status == 200
    assert "ParcelPrinted" not in shop.event_types("o1")


@pytest.fixture
def run_parcels(database, tmp_path, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    monkeypatch.chdir(tmp_path)
    return lambda *arguments: CliRunner().invoke(app, ["parcels", *arguments], env={"DATABASE_URL": database})


@pytest.mark.parametrize("kind", ["labels", "slips"])
@pytest.mark.parametrize("file", ["missing/out.html", "out.pdf"])
def test_a_file_that_cannot_be_written_marks_nothing_as_printed(run_parcels, shop, kind, file):
    failure = run_parcels(kind, "--unprinted", "--file", file)
    assert failure.exit_code != 0
    assert "ParcelPrinted" not in shop.event_types("o1")
    assert "the file has 1 parcel" in run_parcels(kind, "--unprinted").output


def test_a_file_for_which_there_is_no_room_marks_nothing_and_keeps_the_earlier_file(run_parcels, shop, tmp_path):
    (tmp_path / "labels.html").write_text("first batch")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tempfile.TemporaryFile", lambda **_: open("/dev/full", "wb"))  # noqa: PTH123, SIM115
        assert run_parcels("labels", "--unprinted").exit_code != 0
    assert "ParcelPrinted" not in shop.event_types("o1")
    assert (tmp_path / "labels.html").read_text() == "first batch"


def test_the_cli_says_how_to_get_the_unprinted_labels_that_a_device_did_not_accept(run_parcels, tmp_path):
    failure = run_parcels("labels", "--unprinted", "--file", "/dev/full")
    assert failure.exit_code != 0
    assert run_parcels(*re.search("run: orderwright parcels (.*)", failure.output)[1].split()).exit_code == 0
    assert len(images((tmp_path / "labels.html").read_bytes())) == 1


def test_the_cli_keeps_an_earlier_file_whose_parcels_count_as_printed(run_parcels, tmp_path):
    (tmp_path / "labels-1.html").write_text("first batch")
    (tmp_path / "labels.html").write_text("second batch")
    result = run_parcels("labels", "--unprinted")
    assert "renamed the earlier labels.html to labels-2.html" in result.output
    assert "the file has 1 parcel" in result.output
    assert [(tmp_path / f"labels-{number}.html").read_text() for number in (1, 2)] == ["first batch", "second batch"]
    assert len(images((tmp_path / "labels.html").read_bytes())) == 1


def test_a_program_learns_that_a_printed_parcel_changed_or_must_not_ship_and_clears_that(client, shop, database):
    def parcel():
        return client.call("get_parcel", order_id="o1", number=1)

    client.print_labels("o1")
    assert (parcel().correction, parcel().reason_to_pull) == (None, None)
    address = Address(name="Test Customer", street="2 New Street", postal_code="10115", city="Berlin", country="DE")
    client.execute(commands.ChangeAddress("o1", address=address))
    drive(shop, lambda: shop.event_types("o1").count("PickAccepted") == 2, wake_ready_jobs=True)
    catch_up(database)
    [changed] = client.call("list_parcels").items
    assert "The address changed after printing. Replace the label" in changed.correction
    client.execute(commands.UnpackParcel("o1", parcel=1))
    assert client.print_labels(pick_list=True, unprinted=True).parcels == ("o1/1",)
    assert (parcel().correction, client.call("list_parcels_to_pull").items) == (None, ())

    client.execute(commands.HoldOrder("o1", reason="OTHER"))
    assert parcel().reason_to_pull == "the order is on hold"
    assert client.call("list_parcels_to_pull").items == (parcel(),)
    assert client.call("list_parcels_to_pull", warehouse="OTHER").items == ()
    client.execute(commands.UnpackParcel("o1", parcel=1))
    assert client.call("list_parcels_to_pull").items == ()
