"""Caddy in front of two API processes. It never retries a submission, so the sender sees every failure."""

import os
import socket
import subprocess
from contextlib import contextmanager

from tests.kit.servers.ports import reserve_ports
from tests.kit.waiting import await_that

# Marker files remove and move the upstreams, because reloading the configuration would close the clients' connections.
CADDYFILE = """{{
    admin off
    auto_https off
}}
http://127.0.0.1:{port} {{
    bind 127.0.0.1
    @without_first file /removed-first
    @without_second file /removed-second
    @moved file /moved
    route {{
        vars first 127.0.0.1:{first}
        vars @moved first 127.0.0.1:{spare}
        reverse_proxy @without_first 127.0.0.1:{second}
        reverse_proxy @without_second {{vars.first}}
        reverse_proxy {{vars.first}} 127.0.0.1:{second} {{
            lb_policy round_robin
        }}
    }}
}}
"""


class LoadBalancer:
    def __init__(self, folder):
        self._folder = folder
        self.port, first, second, self.spare_port = reserve_ports(4)
        self.upstreams = {"first": first, "second": second}

    @contextmanager
    def running(self):
        caddyfile = CADDYFILE.format(port=self.port, spare=self.spare_port, **self.upstreams)
        (self._folder / "Caddyfile").write_text(caddyfile)
        environment = {"PATH": os.environ["PATH"], "HOME": str(self._folder)}
        log = self._folder / "caddy.log"
        with (
            log.open("wb") as file,
            subprocess.Popen(["caddy", "run"], cwd=self._folder, env=environment, stdout=file, stderr=file) as process,
        ):
            try:
                await_that(self._is_listening, log.read_text)
                yield self
            finally:
                process.kill()

    @contextmanager
    def without(self, upstream):
        """Send new requests only to the other upstream. Requests in progress continue."""
        marker = self._folder / f"removed-{upstream}"
        marker.touch()
        yield
        marker.unlink()

    def move_first_upstream(self):
        """Send the first upstream's new requests to the spare port. Its former port becomes the spare one."""
        self.upstreams["first"], self.spare_port = self.spare_port, self.upstreams["first"]
        marker = self._folder / "moved"
        if marker.exists():
            marker.unlink()
        else:
            marker.touch()

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0
