"""A test client that reads dashboard pages and submits their forms, without JavaScript."""

from html.parser import HTMLParser
from typing import Any

from werkzeug.test import Client, TestResponse


class ParsedPage(HTMLParser):
    """A page's text, and its forms with their default values."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.forms: list[tuple[dict[str, str | None], dict[str, str]]] = []
        self.disabled = 0
        self.text = ""
        self._select = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        self.text += " " if tag == "td" else ""
        if tag == "form":
            self.forms.append((attributes, {}))
        name = attributes.get("name")
        is_unchecked = attributes.get("type") in {"radio", "checkbox"} and "checked" not in attributes
        if tag == "input" and name and not is_unchecked:
            self.forms[-1][1][name] = attributes.get("value") or ""
        if tag == "select":
            self._select = name or ""
        if tag == "option" and ("selected" in attributes or self._select not in self.forms[-1][1]):
            self.forms[-1][1][self._select] = attributes.get("value") or ""
        self.disabled += tag == "button" and "disabled" in attributes

    def handle_data(self, data: str) -> None:
        self.text += data


class Browser:
    """A client with the IP address `address` that sends `host` as its Host header."""

    def __init__(self, dashboard: Any, *, address: str = "127.0.0.1", host: str = "127.0.0.1:8080") -> None:
        self._client = Client(dashboard)
        self._base: dict[str, Any] = {
            "environ_overrides": {"REMOTE_ADDR": address},
            "base_url": f"http://{host}/",
        }

    def open_startup_link(self, dashboard: Any) -> "Browser":
        """Authenticate with the startup key."""
        assert self.get(dashboard.startup_path()).status_code == 303
        return self

    def get(self, path: str, **headers: str) -> TestResponse:
        return self._client.get(path, headers=headers, **self._base)

    def page(self, path: str, status: int = 200) -> ParsedPage:
        response = self.get(path)
        assert response.status_code == status, response.text
        return ParsedPage(response.text)

    def post(self, path: str, data: dict[str, str] | None = None, **headers: str) -> TestResponse:
        request_headers = headers or {"Sec-Fetch-Site": "same-origin"}
        return self._client.post(path, data=data or {}, headers=request_headers, **self._base)

    def submit(self, path: str, action: str, **fields: str) -> TestResponse:
        """Fill in and submit the form on page `path` whose action starts with `action`."""
        found = [
            (attributes, values)
            for attributes, values in self.page(path).forms
            if (attributes.get("action") or "").startswith(action)
        ]
        [(attributes, values)] = found
        return self.post(attributes["action"] or "", {**values, **fields})

    def follow(self, response: TestResponse) -> str:
        """Follow a redirect and return the text of the target page."""
        assert response.status_code == 303, response.text
        return self.page(response.headers["Location"]).text

    def sign_in(self, name: str, password: str) -> TestResponse:
        return self.post("/sign-in", {"name": name, "password": password})
