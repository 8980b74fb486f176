"""Pages for people without a shell: orders, the warehouse, dead letters, the pipeline, stock. A WSGI application, made by `application`.

routes.py     every address, what it needs a person to be allowed, and the function behind it
app.py        one request: who it is, whether he may, the answer, and the headers of every answer
door.py       who it is: a session, a proxy's word, or the printed key as long as there are no users
roles.py      what people may do                   passwords.py  how passwords are kept
visit.py      what a page works with               forms.py      what was typed, checked as the command line checks it
turn.py       from an answer to a response         rendering.py  from data to HTML; what people have typed stays text
charts.py     counts as small bars
desk.py       the parts of the program that pages share

Everything else is a page or a few that belong together. Whatever changes something goes the way of the command of the same name, and all
state is in the database: a page may be served by any process, and by many.
"""

from typing import TYPE_CHECKING

from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.web.dashboard.app import Dashboard


def application(runtime: "Runtime") -> "Dashboard":
    """The pages of one installation, for any WSGI server. Raises `Misconfigured` where the extra `web` is not installed."""
    try:
        from orderwright.entrypoints.web.dashboard.app import Dashboard
    except ModuleNotFoundError as missing:
        raise Misconfigured(f"the pages need {missing.name}: pip install 'orderwright[web]'") from None
    return Dashboard(runtime)
