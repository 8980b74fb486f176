"""Determine where to export spans, from the setting `otlp_endpoint` and the standard OpenTelemetry variables.

The SDK reads the other variables itself. An unsupported value causes only a warning, because it may be meant for an
application that embeds Orderwright.
"""

from collections.abc import Mapping

from orderwright.application.support.diagnostics.logger import get_logger

log = get_logger()

_TRACES_PATH = "/v1/traces"
_EXPORTER = "OTEL_TRACES_EXPORTER"
_ENDPOINT = "OTEL_EXPORTER_OTLP_ENDPOINT"
_TRACES_ENDPOINT = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
_PROTOCOLS = ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL")


def traces_url(setting: str, environ: Mapping[str, str]) -> str:
    """Return the full URL that receives spans over OTLP/HTTP, or an empty string if tracing is off."""
    variables = {name: value.strip() for name, value in environ.items() if name.startswith("OTEL_") and value.strip()}
    exporters = _values(variables, _EXPORTER)
    if "none" in exporters or "true" in _values(variables, "OTEL_SDK_DISABLED"):
        return ""
    if not (setting or variables.keys() & {_ENDPOINT, _TRACES_ENDPOINT}):
        if exporters:
            _warn(_EXPORTER, f"tracing needs an endpoint; set otlp_endpoint or {_ENDPOINT}")
        return ""
    if (propagators := _values(variables, "OTEL_PROPAGATORS")) and propagators - {"baggage"} != {"tracecontext"}:
        _warn("OTEL_PROPAGATORS", "Orderwright always propagates tracecontext, and no other format")
    endpoints = _usable_endpoints(variables)
    base = setting or endpoints.get(_ENDPOINT, "")
    return endpoints.get(_TRACES_ENDPOINT) or (base and base.rstrip("/").removesuffix(_TRACES_PATH) + _TRACES_PATH)


def _usable_endpoints(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the endpoint variables, unless they describe a collector for another exporter or protocol."""
    exporters = _values(variables, _EXPORTER) or {"otlp"}
    if exporters != {"otlp"}:
        _warn(_EXPORTER, "Orderwright supports only otlp and none")
    protocol = next((name for name in _PROTOCOLS if name in variables), "")
    if protocol and variables[protocol].lower() != "http/protobuf":
        _warn(protocol, "Orderwright supports only http/protobuf, so it exports spans only if otlp_endpoint is set")
        return {}
    endpoints = {}
    for name in sorted(variables.keys() & {_ENDPOINT, _TRACES_ENDPOINT}):
        if variables[name].lower().startswith(("http://", "https://")):
            endpoints[name] = variables[name]
        else:
            _warn(name, "the URL must start with http:// or https://")
    return endpoints if "otlp" in exporters else {}


def _values(variables: Mapping[str, str], name: str) -> set[str]:
    return set(variables.get(name, "").lower().replace(",", " ").split())


def _warn(name: str, reason: str) -> None:
    log.warning("an OpenTelemetry variable cannot be honored", name=name, reason=reason)
