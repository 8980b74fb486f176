"""Serve the browsable API reference: Swagger UI (Apache-2.0), from the files of the package flask-swagger-ui."""

from importlib.util import find_spec
from pathlib import Path

from werkzeug.exceptions import NotFound
from werkzeug.wrappers import Response

_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Orderwright API</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="docs/swagger-ui.css">
<main id="reference"><noscript>This page needs JavaScript. It shows <a href="openapi.json">openapi.json</a>.</noscript></main>
<footer class="swagger-ui"><p class="wrapper"><a href="openapi.json">openapi.json</a>, shown with Swagger UI (<a href="docs/LICENSE">license</a>).</p></footer>
<script src="docs/swagger-ui-bundle.js"></script>
<script src="docs/start.js"></script>
</html>
"""
# Swagger UI groups by tag, and the document's tags are scopes. The page therefore changes its own copy.
_START = """fetch("openapi.json").then(response => response.json()).then(spec => {
  for (const operation of Object.values(spec.paths).flatMap(Object.values)) {
    operation.summary += ` (scope: ${operation.tags[0]})`;
    operation.tags = [operation["x-resource"]];
  }
  SwaggerUIBundle({ spec, dom_id: "#reference", deepLinking: true, validatorUrl: null, defaultModelsExpandDepth: 0 });
});
"""
_OWN_FILES = {"docs": _PAGE, "docs/start.js": _START}
_MEDIA_TYPES = {
    "docs": "text/html",
    "docs/start.js": "text/javascript",
    "docs/swagger-ui-bundle.js": "text/javascript",
    "docs/swagger-ui.css": "text/css",
    "docs/LICENSE": "text/plain",
}
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "max-age=3600",
}

PATHS = _MEDIA_TYPES.keys()
"""The paths below the API's base path. They need no token."""


def respond(path: str) -> Response:
    package = find_spec("flask_swagger_ui")  # importing it would also load Flask
    if package is None or package.origin is None:
        raise NotFound("the API reference needs more packages: pip install 'orderwright[web]'")
    content = _OWN_FILES.get(path) or (Path(package.origin).with_name("dist") / Path(path).name).read_bytes()
    return Response(content, mimetype=_MEDIA_TYPES[path], headers=_HEADERS)
