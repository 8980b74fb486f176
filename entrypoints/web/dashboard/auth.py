"""Who asks for a page.

A proxy's word counts if the settings name its header and its address; then a session; and as long as there are no users, whoever is at this
machine and has the key that was printed here. The address alone proves nothing: whatever a web server on this machine passes on comes from it,
too, and a page of somebody else may have led a browser here.
"""

import hashlib
import secrets
from ipaddress import IPv6Address, ip_address, ip_network
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from werkzeug import Request

from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.entrypoints.web.dashboard.passwords import is_right
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role

if TYPE_CHECKING:
    from orderwright.application.settings.model import Settings
    from orderwright.entrypoints.bootstrap.web_users import WebUsers

COOKIE = "orderwright"
KEY_COOKIE = "orderwright-key"
SAFE_COOKIE = "__Host-orderwright"
"""The name under which browsers take it over TLS only, and from nobody else."""
TRIES_OF_ONE, TRIES_FROM_ONE_PLACE = 5, 30
REFRESH = "X-Refresh"
"""A page that renews itself says so: it keeps nobody signed in."""
_PASSED_ON = ("X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP", "Forwarded", "Via")


class Authenticator:
    """Lets people in."""

    def __init__(self, users: "WebUsers", settings: "Settings") -> None:
        self._users = users
        self._header = settings.web_user_header
        self.key = secrets.token_urlsafe(16)
        try:
            self._proxy = ip_network(settings.web_proxy, strict=False)
        except ValueError:
            raise Misconfigured("web_proxy: write an address or a network, as 10.0.0.7 or 10.0.0.0/24") from None

    def visitor(self, request: Request) -> CurrentUser | None:
        """None: he has to sign in. Raises `CommandRefused` if his proxy knows him and we do not."""
        if self._header and (name := request.headers.get(self._header)) and self._is_proxy(request):
            user = self._users.find(name)
            if user is None:
                raise CommandRefused(f"{name!a} is signed in, and is no user here: orderwright users add")
            return CurrentUser(user.name, Role(user.role))
        if token := _token(request):
            user = self._users.session(_kept(token), is_seen=REFRESH not in request.headers)
            if user is not None:
                return CurrentUser(user.name, Role(user.role))
        if self.is_key(request, request.cookies.get(KEY_COOKIE, "")):
            return CurrentUser("", Role.ADMINISTER)
        return None

    def is_key(self, request: Request, said: str) -> bool:
        """Whoever says this may do everything until there are users."""
        is_right = secrets.compare_digest(said.encode(), self.key.encode())
        return is_right and not self._header and is_here(request) and self._users.is_empty()

    def sign_in(self, request: Request, name: str, password: str) -> str:
        """The token of a new session. Raises `CommandRefused`, with the same words whatever is wrong."""
        place = self._place(request)
        name = name.strip()[:64]
        whom = f"{name} from {place}"
        if self._users.count_try(place) > TRIES_FROM_ONE_PLACE or self._users.count_try(whom) > TRIES_OF_ONE:
            raise CommandRefused("too many tries: wait a quarter of an hour")
        user = self._users.find(name)
        if not is_right(password, user.password if user else None):
            raise CommandRefused("the name or the password is wrong")
        self._users.forgive(whom)
        self.sign_out(request)
        token = secrets.token_urlsafe(32)
        self._users.begin(_kept(token), name)
        return token

    def sign_out(self, request: Request) -> None:
        """End his session."""
        if token := _token(request):
            self._users.end(_kept(token))

    def _place(self, request: Request) -> str:
        """Where he is: behind a proxy, what it says last."""
        passed_on = request.headers.get("X-Forwarded-For", "").rpartition(",")[2].strip()
        return (passed_on[:64] if self._is_proxy(request) else "") or request.remote_addr or "?"

    def _is_proxy(self, request: Request) -> bool:
        try:
            address = ip_address(request.remote_addr or "")
        except ValueError:
            return False
        if isinstance(address, IPv6Address) and address.ipv4_mapped:
            address = address.ipv4_mapped
        return address in self._proxy


def is_here(request: Request) -> bool:
    """The browser runs on this machine, and means this machine."""
    if any(name in request.headers for name in _PASSED_ON):
        return False
    names = [urlsplit(f"//{request.host}").hostname]
    if origin := request.headers.get("Origin"):
        names.append(urlsplit(origin).hostname)
    return is_loopback(request.remote_addr or "") and all(is_loopback(name or "") for name in names)


def is_ours(request: Request) -> bool:
    """A form of one of our own pages was sent. Browsers say so, and no other page can make them lie."""
    site = request.headers.get("Sec-Fetch-Site")
    if site is not None:
        return site == "same-origin"
    return urlsplit(request.headers.get("Origin", "")).netloc.lower() == request.host.lower() != ""


def is_loopback(host: str) -> bool:
    """An address or a name that leads to this machine only."""
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False


def _token(request: Request) -> str:
    return request.cookies.get(SAFE_COOKIE) or request.cookies.get(COOKIE) or ""


def _kept(token: str) -> bytes:
    """What the database knows of a token."""
    return hashlib.sha256(token.encode()).digest()
