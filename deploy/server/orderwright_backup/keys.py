"""Keep the encryption keys out of the off-site copy, and check those that the operator has saved elsewhere."""

import hashlib
import re
import subprocess
from pathlib import Path

from orderwright_backup.cluster import SETTINGS, BackupError, query, run

CHECKSUMS = "link-key-checksums"
"""The file in the off-site copy that identifies the link keys, of which the database has no record."""
MASTER_KEY = SETTINGS / "master_key"
LINK_KEYS = SETTINGS / "customer_link_keys"
RELEASE_PYTHON = "/opt/orderwright/current/bin/python"
_WRAPPED_KEYS = "SELECT master, encode(wrapped, 'hex'), owner FROM person_keys WHERE wrapped IS NOT NULL"
_KEY_FILE_PATTERNS = ("*master_key*", "*customer_link_keys*")
RSYNC_EXCLUDES = tuple(f"--exclude={pattern}" for pattern in _KEY_FILE_PATTERNS)
_MIN_KEY_LENGTH = 32
_KEY_SETTING = re.compile(
    rb"""(?P<name_quote>["']?)\b(?P<name>(?:previous_)?master_key|customer_link_keys)(?P<is_file>_file)?(?P=name_quote)
    [ \t]*=[ \t]*(?P<quote>"{3}|'{3}|"|')(?P<value>(?:\\.|[^\\])*?)(?P=quote)""",
    re.VERBOSE | re.DOTALL,
)
_KEY_VARIABLE = re.compile(
    rb"""ORDERWRIGHT_(?:(?:PREVIOUS_)?MASTER_KEY|CUSTOMER_LINK_KEYS)=["']?(?!\$)
    ((?:(?<=["'])|(?<=KEYS=))[^"'\n]+  # a quoted value or a list can contain spaces
    |[^\s"']+)""",
    re.VERBOSE,
)


def copy_without_keys(settings: Path, copy: Path) -> None:
    """Copy the settings directory, and leave out the master keys and the link keys, wherever they are written.

    Key files are omitted. A settings file that contains a key names the key's standard file instead, so the copy works
    once the operator has put the saved keys there. In any other place, such as a comment, the key is overwritten.
    """
    run("rsync", "--archive", *RSYNC_EXCLUDES, f"{settings}/", copy)
    contents = {path: path.read_bytes() for path in copy.rglob("*") if path.is_file() and not path.is_symlink()}
    settings_files = [path for path in contents if ".toml" in path.name]  # includes an editor's backups
    key_files = {path.resolve() for pattern in _KEY_FILE_PATTERNS for path in settings.glob(pattern)}
    values = [value for content in contents.values() for value in _KEY_VARIABLE.findall(content)]
    for path in settings_files:
        for setting in _KEY_SETTING.finditer(contents[path]):
            if setting["is_file"]:
                key_files.add((settings / setting["value"].decode(errors="replace")).resolve())
            else:
                values.append(setting["value"])
    values += [path.read_bytes() for path in key_files if path.is_file()]
    keys = {key for value in values for key in (value.strip(), *value.split()) if len(key) >= _MIN_KEY_LENGTH}

    for path, original in contents.items():
        content = _KEY_SETTING.sub(_as_file_setting, original) if path in settings_files else original
        for key in keys:
            content = content.replace(key, b"OMITTED")
        if (settings / path.relative_to(copy)).resolve() in key_files:
            path.unlink()
        elif content != original:
            path.write_bytes(content)


def saved_files() -> list[Path]:
    return [*_master_key_files(), *SETTINGS.glob(LINK_KEYS.name)]


def link_key_checksums() -> list[str]:
    keys = LINK_KEYS.read_bytes().split() if LINK_KEYS.exists() else []
    return [hashlib.sha256(b"orderwright link key " + key).hexdigest() for key in keys]


def check_link_keys(checksums: Path) -> None:
    expected = set(checksums.read_text().split())
    if not expected:
        print(f"The live server has no {LINK_KEYS}, so no link key was checked.")
    elif expected.issubset(link_key_checksums()):
        print("The link keys match those of the live server.")
    else:
        raise BackupError(f"{LINK_KEYS} is missing, or lacks a key that the live server uses")


def check_master_key(socket_directory: Path) -> None:
    """Decrypt every customer's key in a scratch cluster."""
    rows = query(f"--dbname=host={socket_directory} port=5432 dbname=orderwright", _WRAPPED_KEYS)
    if not rows:
        raise BackupError(
            "the backup has no encrypted data to test the master key with; rehearse after the first order"
        )
    program = Path(__file__).with_name("unwrap_keys.py")
    if subprocess.run(
        [RELEASE_PYTHON, "-IB", program, *_master_key_files()], input=rows, text=True, check=False
    ).returncode:
        raise BackupError(f"{MASTER_KEY} could not decrypt the backup")
    print("The master key decrypts every customer's key.")


def _as_file_setting(setting: re.Match[bytes]) -> bytes:
    name = setting["name"].decode()
    return setting[0] if setting["is_file"] else f'{name}_file = "{SETTINGS / name}"'.encode()


def _master_key_files() -> list[Path]:
    """Return the files of all master keys, because a backup from during a key rotation needs two."""
    return sorted(SETTINGS.glob("*master_key*"))
