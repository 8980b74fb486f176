"""Test which differences between a worker's settings and its own `doctor` reports."""

from hashlib import sha256

import pytest

from orderwright.application.pipeline.settings.fingerprints import SettingFingerprints
from orderwright.application.pipeline.settings.loader import load

SHOP = '[shops.main]\nplatform = "shopify"\nurl = "https://shop.example"\n'
ZONE = 'time_zone = "Europe/Berlin"\n'


@pytest.mark.parametrize(
    ("worker", "doctor", "expected"),
    [
        pytest.param({"file": "attempts = 3"}, {"file": "attempts = 4"}, ["attempts"], id="edited"),
        pytest.param({}, {"file": ZONE}, ["time_zone"], id="added"),
        pytest.param({"file": ZONE + SHOP}, {"file": SHOP}, ["time_zone"], id="removed"),
        pytest.param({"WAREHOUSES": "A;B"}, {"WAREHOUSES": "B;A"}, ["warehouses"], id="reordered"),
        pytest.param({"MAIL_PASSWORD": "a"}, {"MAIL_PASSWORD": "b"}, ["mail_password"], id="secret"),
        pytest.param({"file": SHOP + "key = 'a'"}, {"file": SHOP + "key = 'b'"}, ["shops.main.key"], id="nested"),
        pytest.param({}, {"PREVIOUS_MASTER_KEY": "k" * 32}, ["previous_master_key"], id="master key"),
        pytest.param({"BROKER_URL": "amqp://u:a@h"}, {"BROKER_URL": "amqp://u:b@h"}, ["broker_url"], id="password"),
        pytest.param({"BROKER_URL": "amqp://u:a@h"}, {"BROKER_URL": "amqp://v:b@h"}, [], id="another login"),
        pytest.param({"BROKER_URL": "amqp://u:a@h/a"}, {"BROKER_URL": "amqp://v:b@h/b"}, ["broker_url"], id="vhost"),
        pytest.param({"BROKER_URL": "amqp://u:a@h//"}, {"BROKER_URL": "amqp://u:a@i/%2F"}, [], id="another address"),
        pytest.param({"OUTBOX_URL": "dbname=a"}, {"OUTBOX_URL": "dbname=b"}, ["outbox_url"], id="database"),
        pytest.param({"OUTBOX_URL": "dbname=a"}, {"OUTBOX_URL": "postgresql://h/a"}, [], id="another notation"),
        pytest.param(
            {"file": SHOP}, {"file": SHOP, "SHOP_MAIN_KEY": "a", "MAIL_PASSWORD": "a"}, [], id="role's secret"
        ),
        pytest.param({"file": ZONE, "MAIL_PASSWORD": "a"}, {}, [], id="doctor without settings"),
        pytest.param({"file": ZONE, "flags": {"time_zone": "UTC"}}, {"file": ZONE}, [], id="flag"),
        pytest.param({"file": ZONE, "TIME_ZONE": "UTC"}, {"file": ZONE}, [], id="worker's variable"),
        pytest.param({}, {"LOG_LEVEL": "debug", "BATCH": "5", "DATA_DIR": "a", "BROKER_CA": "a"}, [], id="host"),
    ],
)
def test_only_a_difference_that_a_restart_removes_is_reported(tmp_path, worker, doctor, expected):
    def fingerprints(file="", flags=None, **variables):
        path = tmp_path / "orderwright.toml"
        path.write_text(file)
        environment = {f"ORDERWRIGHT_{name}": value for name, value in variables.items()}
        settings, origins = load(flags, environment=environment, file=path)
        return SettingFingerprints(settings, origins, lambda text: sha256(text.encode()).hexdigest())

    assert list(fingerprints(**doctor).differences(fingerprints(**worker).current())) == expected


def test_another_virtual_host_in_a_secret_file_is_reported(tmp_path):
    def fingerprints(url):
        (tmp_path / "url").write_text(url)
        settings, origins = load(None, environment={"ORDERWRIGHT_BROKER_URL_FILE": str(tmp_path / "url")})
        return SettingFingerprints(settings, origins, lambda text: sha256(text.encode()).hexdigest())

    worker = fingerprints("amqp://u:a@h/a")
    assert list(fingerprints("amqp://u:b@h/a").differences(worker.current())) == []
    assert list(fingerprints("amqp://u:b@h/b").differences(worker.current())) == ["broker_url"]
