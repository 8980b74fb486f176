"""Describe the startup settings that a process uses, so that `doctor` can compare them without seeing their values.

Every value is hashed, because a URL can contain a secret too. The hash is keyed with a random key from the table of
customer keys, so a login that cannot read that table cannot test a guess.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from urllib.parse import unquote

from pydantic import SecretStr

from orderwright.application.pipeline.settings.secret_kinds import NEEDS_RESTART
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.secret_files import FileText, reload_secret

_LOCAL = re.compile(
    r"(alert|api|log|replica|web)_\w+|batch|call_threads|in_flight|mail_connections|(grace|lease|stuck|sweep)_s|"
    r"accept_data_loss|coordination_url|etcd_user|metrics_address|otlp_endpoint|projections|show_personal_data|"
    r"database_connections|private_hosts"
)
"""Settings that may differ by role or host. So may every path."""
_PASSWORD = re.compile(r":[^:@/]*(?=@)|password=[^\s&]*")


class SettingFingerprints:
    """The fingerprints of one process. `origins` comes from the loader, and `keyed_hash` from the key store."""

    def __init__(self, settings: Settings, origins: Mapping[str, str], keyed_hash: Callable[[str], str]) -> None:
        self._hash = keyed_hash
        self._fixed: dict[str, str] = {}
        self._secrets: dict[str, str] = {}
        for name, value in settings.model_dump().items():
            origin = origins.get(name, "default")
            if origin == "flag" or _LOCAL.fullmatch(name):
                continue
            source = origin if origin in {"default", "environment"} else "file"
            if name in {"broker_url", "outbox_url"} and value:  # an open connection does not follow a changed file
                self._fixed[f"{name} namespace"] = self._fingerprint(source, name, _namespace(value.get_secret_value()))
            if name in NEEDS_RESTART:
                self._fixed[name] = self._fingerprint("secret", name, value.get_secret_value() if value else "")
            elif isinstance(value, SecretStr) and (name.endswith("_url") or name == "etcd_password"):
                self._add_login(name, value.get_secret_value(), settings.etcd_user)
            else:
                self._add(name, value, source)

    def current(self) -> dict[str, str]:
        """Return `SOURCE HASH` by setting name. A secret from a file has the value that the process would send now."""
        secrets = {name: self._fingerprint("secret", name, reload_secret(text)) for name, text in self._secrets.items()}
        return self._fixed | secrets

    def differences(self, other: Mapping[str, str]) -> Iterator[str]:
        """Name the settings whose values differ in another process, except those that only it can see."""
        own = self.current()
        has_file = any(fingerprint.startswith("file ") for fingerprint in own.values())
        for name in sorted(own.keys() & other.keys()):
            source, digest = own[name].split()
            other_source, other_digest = other[name].split()
            is_overridden = other_source == "environment" and source != "environment"
            is_removed = other_source == "file" and has_file
            if digest != other_digest and not is_overridden and (source != "default" or is_removed):
                yield name.partition(" ")[0]

    def _add(self, name: str, value: object, source: str) -> None:
        """Keep each secret separate, because a role gets only the secrets that it needs."""
        plain = []
        for path, leaf in _leaves(name, value):
            if isinstance(leaf, SecretStr):
                self._secrets[f"{path} secret"] = leaf.get_secret_value()
            elif not isinstance(leaf, Path | None):
                plain.append((path, leaf))
        if not isinstance(value, SecretStr):
            self._fixed[name] = self._fingerprint(source, name, repr(plain))

    def _add_login(self, name: str, text: str, etcd_user: str | None) -> None:
        """Roles have their own logins, so compare a password only for the same user and server."""
        if not isinstance(text, FileText):  # each new connection rereads a file
            login = _PASSWORD.sub("", text) if name.endswith("_url") else str(etcd_user)
            self._secrets[f"{name} {self._hash(login)}"] = text

    def _fingerprint(self, source: str, name: str, text: str) -> str:
        return f"{source} {self._hash(f'{name}={text}')}"


def _namespace(url: str) -> str:
    """Return the virtual host or database name. Omit the server, which each host may reach at another address."""
    match = re.search(r"\bdbname\s*=\s*'?([^\s&']*)", url) or re.search(r"://[^/?;]*/([^?;]*)", url)
    return unquote(match[1]).strip("/") if match else ""


def _leaves(path: str, value: object) -> Iterator[tuple[str, object]]:
    if isinstance(value, dict | tuple):
        for key, item in sorted(value.items()) if isinstance(value, dict) else enumerate(value):
            yield from _leaves(f"{path}.{key}", item)
    else:
        yield path, value
