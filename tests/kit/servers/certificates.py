"""Generate trusted and untrusted TLS certificates for tests with the `openssl` command.

Each certificate is a pair of PEM files (certificate, key). Keys are readable only by their owner, as PostgreSQL
requires. Server certificates are valid for localhost and 127.0.0.1 by default.
"""

import shutil
import subprocess
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import Final

TIMEOUT_S = 30
LOOPBACK = ("localhost", "127.0.0.1")
KEY: Final[tuple[str, ...]] = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
DAYS = ("-days", "2", "-sha256")
CA = ("basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign", "subjectKeyIdentifier=hash")
LEAF = ("basicConstraints=critical,CA:FALSE", "keyUsage=critical,digitalSignature", "subjectKeyIdentifier=hash")

Pair = tuple[Path, Path]


def find_openssl() -> str | None:
    return shutil.which("openssl")


class Certificates:
    """A certificate authority. Repeated requests for a name return the same files."""

    def __init__(self, folder: Path, *, authority: str = "Orderwright Test CA") -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder
        self._authority = authority

    @property
    def ca(self) -> Path:
        """The CA certificate that peers should trust."""
        return self._ca_pair[0]

    def server(self, name: str = "server", *, hosts: Sequence[str] = LOOPBACK) -> Pair:
        """Issue a server certificate for `hosts`. It also allows client authentication, for cluster peers."""
        return self._signed(name, "serverAuth,clientAuth", hosts)

    def client(self, name: str) -> Pair:
        """Issue a client certificate with the common name `name`."""
        return self._signed(name, "clientAuth", ())

    def expired(self) -> Pair:
        """Issue a certificate for a server or client whose validity ends in the second of its creation."""
        return self._signed("expired", "serverAuth,clientAuth", LOOPBACK, days=0)

    def nameless_client(self) -> Pair:
        """Issue a client certificate without a common name, as etcd's gateway requires with authentication on."""
        return self._signed("nameless", "clientAuth", (), subject="/O=orderwright")

    def self_signed(self, name: str = "stranger") -> Pair:
        """Create an untrusted, self-signed certificate for localhost."""
        extensions = (*LEAF, "extendedKeyUsage=serverAuth,clientAuth", _subject_alt_names(LOOPBACK))
        return self._self_signed(name, "localhost", extensions)

    def untrusted_ca(self) -> "Certificates":
        """Create a different CA with the same name."""
        return Certificates(self._folder / "impostor", authority=self._authority)

    @cached_property
    def _ca_pair(self) -> Pair:
        return self._self_signed("ca", self._authority, CA)

    def _files(self, name: str) -> Pair:
        return self._folder / f"{name}.crt", self._folder / f"{name}.key"

    def _self_signed(self, name: str, subject: str, extensions: Sequence[str]) -> Pair:
        certificate, key = self._files(name)
        if not certificate.exists():
            extension_args = [part for extension in extensions for part in ("-addext", extension)]
            subject_args = ("-config", str(self._config()), "-subj", f"/CN={subject}")
            _openssl("req", "-x509", *KEY, *subject_args, *extension_args, *DAYS, "-keyout", key, "-out", certificate)
            key.chmod(0o600)
        return certificate, key

    def _signed(self, name: str, usage: str, hosts: Sequence[str], *, subject: str = "", days: int = 2) -> Pair:
        certificate, key = self._files(name)
        if not certificate.exists():
            request, extensions = self._folder / f"{name}.csr", self._folder / f"{name}.ext"
            lines = [
                *LEAF,
                "authorityKeyIdentifier=keyid",
                f"extendedKeyUsage={usage}",
                *([_subject_alt_names(hosts)] if hosts else []),
            ]
            subject_args = ("-config", str(self._config()), "-subj", subject or f"/CN={name}")
            extensions.write_text("\n".join(lines) + "\n")
            _openssl("req", "-new", *KEY, *subject_args, "-keyout", key, "-out", request)
            ca, ca_key = self._ca_pair
            signing_args = ("-CA", str(ca), "-CAkey", str(ca_key), "-CAcreateserial", "-extfile", str(extensions))
            _openssl("x509", "-req", "-in", request, *signing_args, "-days", str(days), "-sha256", "-out", certificate)
            key.chmod(0o600)
        return certificate, key

    def _config(self) -> Path:
        """Return a minimal OpenSSL configuration, because the system's adds unwanted extensions."""
        config = self._folder / "openssl.cnf"
        if not config.exists():
            config.write_text("[req]\ndistinguished_name = subject\n[subject]\n")
        return config


def _subject_alt_names(hosts: Sequence[str]) -> str:
    entries = [f"IP:{host}" if host[0].isdigit() else f"DNS:{host}" for host in hosts]
    return f"subjectAltName={','.join(entries)}"


def _openssl(*arguments: str | Path) -> None:
    result = subprocess.run(
        ["openssl", *map(str, arguments)], check=False, capture_output=True, text=True, timeout=TIMEOUT_S
    )
    if result.returncode != 0:
        raise RuntimeError(f"openssl {arguments[0]} failed: {result.stderr.strip()}")
