"""A browser without a script: it follows links and sends forms as they stand in the page."""

from html.parser import HTMLParser
from typing import Any

from werkzeug.test import Client, TestResponse


class Forms(HTMLParser):
    """The forms of a page with the values that they have, and all text."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.forms: list[tuple[dict[str, str | None], dict[str, str]]] = []
        self.disabled = 0
        self.text = ""
        self._select = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = dict(attrs)
        self.text += " " if tag == "td" else ""
        if tag == "form":
            self.forms.append((given, {}))
        name = given.get("name")
        is_off = given.get("type") in {"radio", "checkbox"} and "checked" not in given
        if tag == "input" and name and not is_off:
            self.forms[-1][1][name] = given.get("value") or ""
        if tag == "select":
            self._select = name or ""
        if tag == "option" and ("selected" in given or self._select not in self.forms[-1][1]):
            self.forms[-1][1][self._select] = given.get("value") or ""
        self.disabled += tag == "button" and "disabled" in given

    def handle_data(self, data: str) -> None:
        self.text += data


class Browser:
    """`address` is where it comes from, `host` what it calls the server."""

    def __init__(self, pages: Any, *, address: str = "127.0.0.1", host: str = "127.0.0.1:8080") -> None:
        self._client = Client(pages)
        self._base: dict[str, Any] = {
            "environ_overrides": {"REMOTE_ADDR": address},
            "base_url": f"http://{host}/",
        }

    def come_in(self, pages: Any) -> "Browser":
        """At the address that was printed."""
        assert self.get(pages.first_path()).status_code == 303
        return self

    def get(self, path: str, **headers: str) -> TestResponse:
        return self._client.get(path, headers=headers, **self._base)

    def page(self, path: str, status: int = 200) -> Forms:
        answer = self.get(path)
        assert answer.status_code == status, answer.text
        return Forms(answer.text)

    def post(self, path: str, data: dict[str, str] | None = None, **headers: str) -> TestResponse:
        said = headers or {"Sec-Fetch-Site": "same-origin"}
        return self._client.post(path, data=data or {}, headers=said, **self._base)

    def send(self, path: str, action: str, **typed: str) -> TestResponse:
        """Fill in the form of a page whose address begins like this, and send it."""
        found = [
            (given, values) for given, values in self.page(path).forms if (given.get("action") or "").startswith(action)
        ]
        [(given, values)] = found
        return self.post(given["action"] or "", {**values, **typed})

    def said(self, answer: TestResponse) -> str:
        """Go where the answer leads, and read what was done."""
        assert answer.status_code == 303, answer.text
        return self.page(answer.headers["Location"]).text

    def sign_in(self, name: str, password: str) -> TestResponse:
        return self.post("/sign-in", {"name": name, "password": password})
