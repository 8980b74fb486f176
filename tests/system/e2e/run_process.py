"""Start `orderwright run`, and read its health checks."""

from contextlib import contextmanager
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that


@contextmanager
def ready(program, *arguments, **environment):
    """Start `run` and wait until all its roles are ready. Yield the process and the URL of its main port."""
    port = reserve_port()
    url = f"http://127.0.0.1:{port}"
    with program.running("run", f"--port={port}", *arguments, **environment) as process:
        await_that(lambda: status(f"{url}/healthz") == 200, process.log.read_text, within_s=90, interval_s=0.1)
        yield process, url


def status(url, **options):
    """Return the HTTP status, or None if nothing listens."""
    try:
        with urlopen(Request(url, **options), timeout=60) as response:
            return response.status
    except HTTPError as error:
        error.close()
        return error.code
    except OSError:
        return None
