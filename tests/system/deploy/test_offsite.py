"""What the off-site copy keeps and deletes, with rsync and small files in the layout of `pg_backupcluster`."""

import importlib
import io
import json
import os
import shutil
import struct
import tarfile
import tomllib
from datetime import UTC, datetime

import pytest

from tests.kit.paths import ROOT

pytestmark = pytest.mark.skipif(not shutil.which("rsync"), reason="rsync is not installed")

DEBIAN_12 = "%a %b %d %H:%M:%S %Y"
DEBIAN_13 = "%Y-%m-%dT%H%M%SZ"
KEY = "0123456789abcdef" * 3


class Server:
    """A server that keeps four backups, and writes one backup and one WAL segment a day."""

    def __init__(self, directory, monkeypatch):
        monkeypatch.syspath_prepend(ROOT / "deploy/server")
        self.offsite = importlib.import_module("orderwright_backup.offsite")
        self.settings = directory / "orderwright"
        self.remote = directory / "remote"
        for name, path in {
            "cluster.BACKUP_ROOT": directory / "postgresql",
            "cluster.Cluster.backup_stamp": directory / "stamp",
            "offsite.BACKUP_ROOT": directory / "postgresql",
            "offsite.SETTINGS": self.settings,
            "keys.LINK_KEYS": self.settings / "customer_link_keys",
        }.items():
            monkeypatch.setattr(f"orderwright_backup.{name}", path)
        self.cluster = self.offsite.Cluster("15", "main")
        self.archive = self.cluster.backups
        self.cluster.backup_stamp.write_text("4")
        self.settings.mkdir()

    def back_up(self, *days, database=1, time_format=DEBIAN_12):
        header = struct.pack("=24xQ", database)
        for day in days:
            time = datetime(2026, 1, day, tzinfo=UTC)
            backup = self.archive / f"{time:{DEBIAN_13}}.backup"
            backup.mkdir(parents=True)
            (backup / "status").write_text(json.dumps({"end": time.strftime(time_format), "status": "ok"}))
            manifest = {"WAL-Ranges": [{"Timeline": 1, "End-LSN": "0/1"}], "Files": []}
            (backup / "backup_manifest").write_text(json.dumps(manifest))
            segment = self.archive / f"wal/{day:024}"
            segment.parent.mkdir(exist_ok=True)
            segment.write_bytes(header)
            os.utime(segment, (time.timestamp(), time.timestamp()))
            with tarfile.open(backup / "pg_wal.tar.gz", "w:gz") as tar:
                tar.addfile(tar.gettarinfo(segment, segment.name), io.BytesIO(header))
        self.upload()

    def upload(self):
        self.offsite.upload(str(self.remote))

    def remote_days(self, copy=""):
        archive = self.remote / copy / "postgresql/15-main"
        days = sorted(int(path.name[8:10]) for path in archive.glob("*.backup"))
        assert days == sorted(int(path.name) for path in archive.glob("wal/*"))
        return days


def contents(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture
def server(tmp_path, monkeypatch):
    return Server(tmp_path, monkeypatch)


@pytest.mark.parametrize("time_format", [DEBIAN_12, DEBIAN_13])
def test_the_backups_of_a_replaced_disk_stay_until_they_would_have_expired(server, time_format):
    server.back_up(1, 2, 3, time_format=time_format)
    before = contents(server.remote)
    shutil.rmtree(server.archive)
    server.back_up(20, time_format=time_format)
    server.upload()
    assert server.remote_days() == [1, 2, 3, 20]
    assert before.items() <= contents(server.remote).items()
    server.back_up(21, 22, time_format=time_format)
    server.upload()
    assert server.remote_days() == [3, 20, 21, 22]


def test_files_that_a_damaged_disk_has_lost_stay(server):
    server.back_up(1, 2, 3, 4)
    before = contents(server.remote)
    shutil.rmtree(server.archive / "wal")
    (min(server.archive.glob("*.backup")) / "pg_wal.tar.gz").unlink()
    server.upload()
    assert contents(server.remote) == before


@pytest.mark.parametrize("has_marker", [True, False], ids=["current", "written by 0.5.0"])
def test_a_new_database_gets_its_own_copy_and_the_operator_must_select_one(server, has_marker):
    (server.settings / "orderwright.toml").write_text("# live")
    server.back_up(1, 2)
    if not has_marker:
        (server.remote / "id-1").unlink()
    before = contents(server.remote)
    shutil.rmtree(server.archive)
    (server.settings / "orderwright.toml").write_text("# new server")
    server.back_up(3, 4, 5, 6, database=2)
    server.upload()
    assert before.items() <= contents(server.remote).items()
    assert (server.remote_days(), server.remote_days("database-2")) == ([1, 2], [3, 4, 5, 6])
    with pytest.raises(server.offsite.BackupError, match=r"(?s)--copy first.*--copy database-2"):
        server.offsite.find_copy(str(server.remote), server.cluster, None)
    assert len(server.offsite.find_copy(str(server.remote), server.cluster, "first").backups()) == 2


def test_a_copy_without_a_marker_is_continued(server):
    server.back_up(1)
    (server.remote / "id-1").unlink()
    server.back_up(2)
    assert server.remote_days() == [1, 2]


def test_completed_compressed_and_abandoned_files_leave_no_duplicates(server):
    server.back_up(1, 2)
    first, second = sorted(server.archive.glob("wal/*"))
    partial = second.with_name(f"{3:024}.partial")
    partial.write_text("commits")
    server.upload()
    partial.rename(partial.with_suffix(""))
    first.rename(first.with_suffix(".gz"))
    (server.archive / "abandoned").mkdir()
    for path in (second, max(server.archive.glob("*.backup"))):
        path.rename(server.archive / "abandoned" / path.name)
    server.upload()
    assert contents(server.remote / "postgresql/15-main") == contents(server.archive)


def test_a_restore_on_a_machine_with_other_settings_keeps_those_of_the_copy(server):
    (server.settings / "orderwright.toml").write_text("# live")
    (server.settings / "steps.py").write_text("# the shop's code")
    server.back_up(1)
    live = contents(server.settings)
    (server.settings / "steps.py").unlink()
    (server.settings / "orderwright.toml").write_text("# written by init")
    server.offsite.find_copy(str(server.remote), server.cluster, None).download_settings()
    server.upload()
    [saved] = server.remote.glob("orderwright/off-site-*")
    assert contents(saved) == live
    assert (server.settings / "orderwright.toml").read_text() == "# written by init"


def test_a_link_key_leaves_the_copy_once_its_file_has_the_standard_name(server):
    key = server.settings / "link-keys"
    key.write_bytes(b"secret")
    server.back_up(1)
    assert b"secret" in contents(server.remote).values()
    key.rename(key.with_name("customer_link_keys"))
    server.upload()
    assert b"secret" not in contents(server.remote).values()


@pytest.mark.parametrize("name", ["master_key", "previous_master_key", "customer_link_keys"])
@pytest.mark.parametrize("line", ['{name} = "{key}"', "'{name}'='{key}' # {key}", '{name} = """\n{key}\n"""'])
def test_a_key_in_the_settings_file_is_replaced_by_its_standard_file(server, name, line):
    settings = line.format(name=name, key=KEY) + '\ntime_zone = "UTC"\n'
    (server.remote / "orderwright").mkdir(parents=True)
    for directory in (server.settings, server.remote / "orderwright"):  # an earlier release has uploaded the key
        (directory / "orderwright.toml").write_text(settings)
    server.back_up(1)
    assert files_with_key(server.remote) == []
    copied = tomllib.loads((server.remote / "orderwright/orderwright.toml").read_text())
    assert copied == {f"{name}_file": f"/etc/orderwright/{name}", "time_zone": "UTC"}
    assert (server.settings / "orderwright.toml").read_text() == settings


@pytest.mark.parametrize(
    ("files", "copied"),
    [
        ({"orderwright.toml": 'master_key_file = "secret"', "secret": f"{KEY}\n"}, {"orderwright.toml"}),
        ({"master_key": f"{KEY}\n", "notes": f"The key is {KEY}."}, {"notes"}),
        ({"orderwright.toml.bak": f'# master_key = "{KEY}"'}, {"orderwright.toml.bak"}),
        ({"environment": f"ORDERWRIGHT_MASTER_KEY={KEY}\n"}, {"environment"}),
        ({"environment": f'ORDERWRIGHT_CUSTOMER_LINK_KEYS="new.{"x" * 32} {KEY}"\n'}, {"environment"}),
    ],
    ids=["key file with another name", "note", "former settings", "environment file", "list of keys"],
)
def test_no_other_file_takes_the_master_key_to_the_copy(server, files, copied):
    for name, text in files.items():
        (server.settings / name).write_text(text)
    server.back_up(1)
    assert files_with_key(server.remote) == []
    assert {path.name for path in (server.remote / "orderwright").iterdir()} == copied


def files_with_key(directory):
    return [path for path, content in contents(directory).items() if KEY.encode() in content]
