"""Test that different spellings of one settings store's URL map to the same settings cache file."""

from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime

DATABASE = "postgresql://app:old@a:5433,b:5434/shop"


def cache_path(directory: Path, **overrides: str) -> Path:
    with Runtime(load({"database_url": DATABASE, "data_dir": directory, **overrides}, environment={})[0]) as runtime:
        return runtime.live_settings.cache().path


@pytest.mark.parametrize(
    "url",
    [
        "postgresql://app:new@a:5433,b:5434/shop",
        "postgresql://app:old@b:5434,a:5433/shop",
        "host=b,a port=5434,5433 user=another dbname=shop sslmode=require",
    ],
    ids=["another password", "another order", "another way to write it"],
)
def test_equivalent_database_urls_share_a_cache_file(tmp_path: Path, url: str) -> None:
    assert cache_path(tmp_path, database_url=url) == cache_path(tmp_path)


@pytest.mark.parametrize(
    "url",
    [
        "postgresql://app:old@a:5433,b:5434/staging",
        "postgresql://app:old@a:5434,b:5433/shop",
        "postgresql://app:old@c:5433/shop",
    ],
    ids=["another database", "other ports", "another server"],
)
def test_different_databases_have_different_cache_files(tmp_path: Path, url: str) -> None:
    assert cache_path(tmp_path, database_url=url) != cache_path(tmp_path)


def test_default_port_does_not_affect_the_cache_file(tmp_path: Path) -> None:
    assert cache_path(tmp_path, database_url="host=a dbname=shop") == cache_path(
        tmp_path, database_url="host=a port=5432 dbname=shop"
    )


def test_etcd_cache_file_depends_on_hosts_and_prefix(tmp_path: Path) -> None:
    first = cache_path(tmp_path, coordination_url="etcd://a,b:2390")
    assert first == cache_path(tmp_path, coordination_url="etcds://b:2390,a:2379")
    assert first != cache_path(tmp_path, coordination_url="etcd://a,b:2390", etcd_prefix="another")
    assert first != cache_path(tmp_path)
