"""A thread-safe HTTP client for Examplepay. The class of each error tells the worker how to retry."""

# ruff: noqa: ANN401 - JSON values

from collections.abc import Callable
from typing import Any

import urllib3

from orderwright import adapters as ow


class Api:
    def __init__(self, url: str, key: Callable[[], str]) -> None:
        key()  # reports a missing key at startup
        self.key = key
        self._url = url
        self._pool = urllib3.PoolManager(maxsize=16, timeout=4, retries=False)

    def get(self, path: str, **query: object) -> Any:
        return self._request("GET", path, fields=query)

    def post(self, path: str, **body: object) -> Any:
        return self._request("POST", path, json=body)

    def close(self) -> None:
        self._pool.clear()

    def _request(self, method: str, path: str, **content: Any) -> Any:
        try:
            response = self._pool.request(
                method, f"{self._url}/{path}", headers={"Authorization": self.key()}, **content
            )
        except urllib3.exceptions.ConnectTimeoutError as error:  # includes a refused connection
            raise ow.Unavailable("cannot connect to Examplepay") from error
        except urllib3.exceptions.HTTPError as error:
            raise ow.OutcomeUnknown("Examplepay did not respond") from error
        if response.status != 200:
            error_class = {401: ow.Transient, 409: ow.Incident, 429: ow.RateLimited}.get(response.status)
            raise (error_class or ow.OutcomeUnknown)(f"Examplepay returned status {response.status}")
        return response.json()
