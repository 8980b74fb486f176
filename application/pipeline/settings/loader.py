"""Load the startup settings. This is the only module that reads settings from environment variables.

The sources, from highest to lowest precedence, are command-line flags, environment variables, `orderwright.toml` and
defaults. An unknown setting name causes an error, and the error message suggests the closest valid name.

To read a secret from a file, put the file's path in the environment variable `ORDERWRIGHT_<NAME>_FILE`. Alternatively,
set `<name>_file` in `orderwright.toml`.
"""

import json
import os
import re
import tomllib
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path
from typing import Any, get_args

import msgspec
from pydantic import SecretStr, ValidationError

from orderwright.application.pipeline.settings.secret_kinds import kind_function, listed_link_keys
from orderwright.application.pipeline.settings.shipping_settings import token_setting
from orderwright.application.pipeline.settings.shop_settings import SHOP_SECRETS
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.secret_files import FileText
from orderwright.application.support.files.text_files import UnreadableTextError, read_text
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.errors import Misconfigured

PREFIX = "ORDERWRIGHT_"
FILE = "orderwright.toml"
_UNPREFIXED_VARIABLES = {"DATABASE_URL": "database_url", "DATABASE_URL_FILE": "database_url_file"}
_PROVIDER_OPTION = rf"{PREFIX}PROVIDER_([A-Z0-9]+)_(\w+)"
_OTHER_VARIABLES = (
    r"CONFIG|INHERITED_STARTUP_KEY|FAILPOINTS(_LOG)?|TEST_\w+",
    r"IMAGE|WEBHOOK_SECRET",  # docker-compose.yml and the manual's webhook receiver use these
    # Kubernetes sets these for each Service whose name is `orderwright` or starts with `orderwright-`.
    r"(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)?)",
)
"""Patterns of the names that may follow the prefix although they are not settings."""
_LISTS = (
    "allow_simulated",
    "easypost_standard_rates",
    "easypost_express_rates",
    "projections",
    "custom_steps",
    "risk_countries",
    "optional_emails",
    "private_hosts",
)
_JSON_VALUES = ("ship_from", "products", "parcel_size_cm", "warehouses", "shops", "providers", "customer_legal_links")
_EXPECTED_FORMATS = {
    "countries": "a two-letter uppercase country code, such as DE",
    "risk_countries": "a two-letter uppercase country code, such as DE",
    "id": "1 to 32 letters, digits, underscores or dots, starting with a letter or digit; "
    "separate warehouses with semicolons, as in BERLIN:DE,AT;LEEDS",
    "etcd_prefix": "1 to 64 letters, digits, underscores, dots or hyphens, starting with a letter or digit",
    "payment_service": "stripe, none, an http(s):// URL or package.module:factory",
    "carrier_service": "easypost, manual, an http(s):// URL or package.module:factory",
    "warehouse_service": "manual, an http(s):// URL or package.module:factory",
    "service": "manual, an http(s):// URL or package.module:factory",
    "mail_service": "none, an smtp(s):// or http(s):// URL, or package.module:factory",
    "risk_service": "none, rules, an http(s):// URL or package.module:factory",
    "easypost_label_size": "a size in inches, such as 4x6",
    "hs_code": "6, 8 or 10 digits, such as 691200",
    "barcode": '1 to 128 ASCII characters in quotes, such as "4006381333931"',
    "projections": "module:Class, such as shop.reports:DailyRevenue",
    "otlp_endpoint": "an http(s):// URL without credentials, such as http://127.0.0.1:4318",
    "custom_steps": "module:name, such as shop.steps:erp_step",
    "hold_rule": "module:function, such as shop.rules:hold_reason",
    "warehouse_rule": "module:function, such as shop.rules:rank_warehouses",
    "mail_language": "a language tag, such as en or pt-BR",
    "customer_url": "an https:// URL without a password or query, such as https://orders.shop.example",
    "payment_url": "an https:// URL whose path or query may contain {order}, {amount} and {currency}",
    "customer_color": "a color with six hexadecimal digits, such as #1f4e79",
    "api_url": "an https:// or http:// URL without a password",
    "web_user_header": "an HTTP header name, such as X-Remote-User",
    "url": "an https:// URL without a password or query, such as https://shop.example",
    "[key]": "a name of letters, digits and underscores; a shop's name is lowercase and starts with a letter",
    "web_proxy": "an IP address or network, such as 10.0.0.0/8",
}
"""Descriptions that replace each field's regular expression in error messages."""


def load(
    flags: Mapping[str, Any] | None = None,
    *,
    environment: Mapping[str, str] | None = None,
    file: Path | None = None,
) -> tuple[Settings, dict[str, str]]:
    """Return the settings and the origin of each value. Raise `Misconfigured` listing every invalid field."""
    environment = os.environ if environment is None else environment
    values: dict[str, Any] = {}
    origins = dict.fromkeys(Settings.model_fields, "default")
    has_risk_rules = False
    named = named_file(file, environment)
    path = named or Path(FILE)
    for origin, layer in (
        (str(path), _from_file(path, must_exist=bool(named))),
        ("environment", _from_environment(environment)),
        ("flag", {name: value for name, value in (flags or {}).items() if value is not None}),
    ):
        secrets = _from_secret_files(layer, origin, _secret_files())
        _reject_unknown(layer, origin)
        _parse_collections(layer, origin)
        values |= layer | secrets
        has_risk_rules |= layer.get("risk_service") == "rules"  # a later source may override it, as in `services check`
        origins |= dict.fromkeys(layer, origin) | {name: str(text.path) for name, text in secrets.items()}
    _add_nested_secrets(values, environment)
    _add_provider_options(values, environment)
    try:
        settings = Settings.model_validate({name: _wrap_secret(value) for name, value in values.items()})
    except ValidationError as error:
        problems = "; ".join(
            _format_error(detail, origins) for detail in error.errors(include_input=False, include_url=False)
        )
        raise Misconfigured(f"settings: {problems}") from None
    _reject_unknown_variables(environment, settings)
    if mistakes := list(_mistakes(settings, values, has_risk_rules=has_risk_rules)):
        problems = "; ".join(f"{name} ({origins[name]}): {problem}" for name, problem in mistakes)
        raise Misconfigured(f"settings: {problems}")
    has_carrier = "carrier_service" in values or settings.gateway_url
    if not has_carrier and all(warehouse.buys_labels for warehouse in settings.warehouses):
        settings = settings.model_copy(update={"carrier_service": "manual"})  # no parcel needs a label provider
    if path.exists():
        settings.record_file(path.absolute())
    return settings, origins


def load_only(names: Collection[str], *, file: Path | None = None) -> Settings:
    """Load the named text settings and leave the others at their defaults, so that errors in those do not matter."""
    path = named_file(file) or Path(FILE)
    try:
        from_file = _from_file(path, must_exist=False)
    except Misconfigured:
        from_file = _from_valid_lines(path)
    values: dict[str, Any] = {}
    for origin, layer in ((str(path), from_file), ("environment", _from_environment(os.environ))):
        selected = {key: value for key, value in layer.items() if key.removesuffix("_file") in names}
        secrets = _from_secret_files(selected, origin, _secret_files())
        values |= selected | secrets
    return load(values, environment={}, file=Path(os.devnull))[0]


def named_file(file: Path | None, environment: Mapping[str, str] = os.environ) -> Path | None:
    """Return the settings file that `--config` or else the environment names, if any."""
    named = file or environment.get(f"{PREFIX}CONFIG")
    return Path(named) if named else None


def database_url_source(url: str, environment: Mapping[str, str] = os.environ) -> str:
    """Name the environment variable, or else the setting, that holds this value of `database_url`."""
    for name in (f"{PREFIX}DATABASE_URL", "DATABASE_URL"):
        if isinstance(url, FileText) and Path(environment.get(f"{name}_FILE", "")) == url.path:
            return f"the environment variable {name}_FILE"
        if environment.get(name) == url:
            return f"the environment variable {name}"
    return "the setting database_url_file" if isinstance(url, FileText) else "the setting database_url"


def is_secret(name: str) -> bool:
    """Return whether a setting is masked in output and can be read from the file that `<name>_file` names."""
    return name in _secret_files().values()


def _parse_collections(layer: dict[str, Any], origin: str) -> None:
    """Replace the text form of lists and mappings in place."""
    if isinstance(warehouses := layer.get("warehouses"), str) and not _is_json_array(warehouses):
        layer["warehouses"] = _parse_warehouses(origin, warehouses)
    for name in _LISTS:
        if isinstance(items := layer.get(name), str) and not _is_json_array(items):
            layer[name] = tuple(filter(None, items.replace(" ", "").split(",")))
    if isinstance(size := layer.get("parcel_size_cm"), str) and not size.lstrip().startswith(("[", "null")):
        layer["parcel_size_cm"] = _parse_size(origin, size)
    _parse_json_values(layer, origin)
    if isinstance(rules := layer.get("retries"), str):
        layer["retries"] = _parse_retries(rules)
    if isinstance(urls := layer.get("tracking_urls"), str):
        layer["tracking_urls"] = _parse_tracking_urls(urls)


def _parse_tracking_urls(text: str) -> dict[str, str]:
    """Parse a JSON object, or `carrier=URL` entries in a JSON array or between spaces. A URL may contain commas."""
    entries: dict[str, str] | list[str] = text.split()
    with suppress(msgspec.DecodeError, UnicodeError):
        entries = msgspec.json.decode(text, type=dict[str, str] | list[str])
    return entries if isinstance(entries, dict) else dict(entry.partition("=")[::2] for entry in entries)


def _parse_size(origin: str, text: str) -> list[float]:
    """Parse a size such as `30x20x10`, `30 20 10 cm` or `30, 20, 10`."""
    sides = re.split(r"[\sx*,\N{MULTIPLICATION SIGN}]+", text.lower().strip().removesuffix("cm").strip())
    if len(sides) != 3 or not all(re.fullmatch(r"[0-9]+(\.[0-9]+)?", side) for side in sides):
        raise Misconfigured(f"parcel_size_cm ({origin}): write three numbers in centimeters, such as 30x20x10")
    return [float(side) for side in sides]


def _is_json_array(value: object) -> bool:
    return isinstance(value, str) and value.lstrip().startswith("[")


def _parse_json_values(layer: dict[str, Any], origin: str) -> None:
    arrays = [name for name in (*_LISTS, "easypost_duties_paid") if _is_json_array(layer.get(name))]
    tables = ["retries"] if str(layer.get("retries")).lstrip().startswith("{") else []
    for name in (*_JSON_VALUES, *arrays, *tables):
        if isinstance(text := layer.get(name), str):
            try:
                layer[name] = json.loads(text)
            except (ValueError, RecursionError):
                raise Misconfigured(
                    f"{name} ({origin}): the value is not valid JSON. Correct the JSON, or define this setting in "
                    f"{FILE} as a TOML table or array"
                ) from None


def _mistakes(settings: Settings, raw: Mapping[str, Any], *, has_risk_rules: bool) -> Iterator[tuple[str, str]]:
    """Yield the name and problem of each setting that has a valid format but would not have its intended effect."""
    preferred = [country for warehouse in settings.warehouses for country in warehouse.countries]
    for name, countries in (("risk_countries", settings.risk_countries), ("warehouses", preferred)):
        for code in sorted(set(countries) - COUNTRIES):
            advice = {"UK": "write GB", "EL": "write GR", "EU": "list the countries"}.get(code, "correct or remove it")
            yield name, f"{code} is not an ISO 3166 country code, so it matches no order; {advice}"
    # The address of a removed warehouse may stay for its returns, so an unknown ID alone is not a mistake.
    warehouses = {warehouse.id for warehouse in settings.warehouses}
    if without_address := ", ".join(sorted(warehouses - settings.ship_from.keys())):
        for unknown in sorted(settings.ship_from.keys() - warehouses):
            advice = f"correct the ID, or add an address for {without_address}"
            yield "ship_from", f"{unknown} is not in `warehouses`; {advice}"
    if (limit := settings.risk_above) and "." in str(raw["risk_above"]):
        yield "risk_above", f"must be in minor units (cents); write {limit * 100} for EUR or USD {limit}.00"
    for name in ("risk_above", "risk_countries", "risk_other_country"):
        is_set = getattr(settings, name) != Settings.model_fields[name].default
        if is_set and not has_risk_rules:
            yield name, 'has no effect; set risk_service = "rules", or remove this setting'
    if any(re.search(r",($|[\w-]+=https?://)", url) for url in settings.tracking_urls.values()):
        yield "tracking_urls", "a comma is read as part of the URL; separate carriers with spaces"
    keys = settings.customer_link_keys.get_secret_value() if settings.customer_link_keys else ""
    listed = listed_link_keys(keys)
    if listed and listed[0] != keys.split()[0]:
        advice = "put a new key and a space before the present value, and leave that value unchanged"
        yield "customer_link_keys", f"the signing key includes punctuation, so an edit can invalidate links; {advice}"


def _accepted_names() -> set[str]:
    return {*Settings.model_fields, *_secret_files()}


def _from_file(path: Path, *, must_exist: bool) -> dict[str, Any]:
    try:
        return tomllib.loads(read_text(path))
    except FileNotFoundError:
        if must_exist:
            raise Misconfigured(f"settings file {path}: there is no such file") from None
        return {}
    # A number with thousands of digits raises a plain `ValueError`, not a `TOMLDecodeError`.
    except (OSError, UnreadableTextError, ValueError) as error:
        raise Misconfigured(f"settings file {path}: {error}") from None


def _from_valid_lines(path: Path) -> dict[str, Any]:
    """Read the single-line settings of a file that has a syntax error."""
    values: dict[str, Any] = {}
    for line in path.read_text(encoding="utf-8-sig", errors="replace").splitlines():
        with suppress(ValueError):
            values |= tomllib.loads(line)
    return values


def _from_environment(environment: Mapping[str, str]) -> dict[str, Any]:
    layer: dict[str, Any] = {
        field: environment[name] for name, field in _UNPREFIXED_VARIABLES.items() if environment.get(name)
    }
    for name, text in environment.items():
        field = name.removeprefix(PREFIX).lower()
        if name.startswith(PREFIX) and field in _accepted_names():
            if "\n" in text or "\0" in text:
                raise Misconfigured(f"environment variable {name}: must not contain a line break or NUL character")
            layer[field] = text
    return layer


def _secret_files() -> dict[str, str]:
    """Map `<name>_file` to `<name>` for each `SecretStr` setting."""
    fields = Settings.model_fields.items()
    secret = [name for name, field in fields if SecretStr in {field.annotation, *get_args(field.annotation)}]
    return {f"{name}_file": name for name in secret if f"{name}_file" not in Settings.model_fields}


def _from_secret_files(
    layer: dict[str, Any], origin: str, files: Mapping[str, str], *, nested_name: str = ""
) -> dict[str, FileText]:
    """Remove the secrets' `<name>_file` entries from `layer` and return the file contents by setting name."""
    secrets = {}
    for name, field in files.items():
        if path := layer.pop(name, None):
            if field in layer:
                raise Misconfigured(f"{origin}: {field} and {name} are both set; remove one")
            secrets[field] = FileText.read(Path(str(path)), kind_of=kind_function(nested_name or field))
    return secrets


def _add_nested_secrets(values: dict[str, Any], environment: Mapping[str, str]) -> None:
    """Give each warehouse and shop its secrets from environment variables or files, as for top-level secrets."""
    if isinstance(entries := values.get("warehouses"), list | tuple):
        values["warehouses"] = entries = [dict(entry) if isinstance(entry, dict) else entry for entry in entries]
        for entry in (entry for entry in entries if isinstance(entry, dict)):
            name = str(entry.get("id"))
            _add_secret(entry, "service_token", token_setting(name), f"warehouse {name}", environment)
    if isinstance(shops := values.get("shops"), dict):
        values["shops"] = shops = {name: dict(shop) if isinstance(shop, dict) else shop for name, shop in shops.items()}
        for name, shop in shops.items():
            for field in SHOP_SECRETS if isinstance(shop, dict) else ():
                _add_secret(shop, field, f"shop_{name}_{field}", f"shop {name}", environment)


def _add_provider_options(values: dict[str, Any], environment: Mapping[str, str]) -> None:
    """Treat each option of a custom provider as a secret, because only the provider knows which ones are."""
    tables = values.get("providers", {})
    if not isinstance(tables, dict) or not all(isinstance(table, dict) for table in tables.values()):
        return  # the validation reports it
    tables = {name: {key: _as_text(value) for key, value in table.items()} for name, table in tables.items()}
    options = {(name, key) for name, table in tables.items() for key in table}
    for variable in environment:
        if match := re.fullmatch(_PROVIDER_OPTION, variable):
            options.add((match[1].lower(), match[2].lower()))
    for name, key in sorted({(name, key.removesuffix("_file")) for name, key in options}):
        _add_secret(tables.setdefault(name, {}), key, f"provider_{name}_{key}", f"provider {name}", environment)
    if tables:
        values["providers"] = tables


def _as_text(value: object) -> object:
    """Write a number or a boolean as an environment variable would hold it."""
    return json.dumps(value) if isinstance(value, int | float) else value


def _add_secret(entry: dict[str, Any], field: str, setting: str, origin: str, environment: Mapping[str, str]) -> None:
    names = {field: PREFIX + setting.upper(), f"{field}_file": f"{PREFIX}{setting.upper()}_FILE"}
    from_file = {key: entry.pop(key) for key in names if key in entry}
    layer = {key: environment[name] for key, name in names.items() if environment.get(name)} or from_file
    secrets = _from_secret_files(layer, origin, {f"{field}_file": field}, nested_name=setting)
    entry |= {key: _wrap_secret(secret) for key, secret in (layer | secrets).items()}


def _wrap_secret(value: object) -> object:
    """Wrap a secret read from a file, so that validation preserves the `FileText` and its path."""
    return SecretStr(value) if isinstance(value, FileText) else value


def _parse_warehouses(origin: str, text: str) -> list[dict[str, Any]]:
    """Parse warehouse IDs and their preferred countries from text such as `BERLIN:DE,AT;LEEDS:GB`."""
    warehouses = []
    for part in filter(None, text.split(";")):
        warehouse_id, _, countries = part.partition(":")
        warehouses.append(
            {"id": warehouse_id.strip(), "countries": tuple(filter(None, countries.replace(" ", "").split(",")))}
        )
    if not warehouses:
        raise Misconfigured(
            f"warehouses ({origin}): at least one warehouse is required; give each warehouse's ID and the "
            "countries that it ships to, such as `EU:DE,FR;AMERICA:US,CA`"
        )
    return warehouses


def _parse_retries(text: str) -> dict[str, dict[str, str]]:
    """Parse retry rules from text such as `payment:attempts=20,backoff_cap_s=300;mail:attempts=5`."""
    rules = {}
    for part in filter(None, text.split(";")):
        name, _, values = part.partition(":")
        pairs = (pair.partition("=") for pair in filter(None, values.split(",")))
        rules[name.strip()] = {field.strip(): value.strip() for field, _, value in pairs}
    return rules


def _reject_unknown(layer: Mapping[str, Any], origin: str) -> None:
    for name in layer:
        if name not in Settings.model_fields:
            suggestions = get_close_matches(name, Settings.model_fields, n=1)
            hint = f"; did you mean {suggestions[0]}?" if suggestions else "; remove it"
            raise Misconfigured(f"{origin}: unknown setting {name!r}{hint}")


def _reject_unknown_variables(environment: Mapping[str, str], settings: Settings) -> None:
    """Refuse each variable with the prefix that nothing reads, such as a secret of a shop that is not configured."""
    nested = [token_setting(warehouse.id) for warehouse in settings.warehouses]
    nested += [f"shop_{shop}_{field}" for shop in settings.shops for field in SHOP_SECRETS]
    known = {*_accepted_names(), *nested, *(f"{name}_file" for name in nested)}
    problems = []
    for variable in sorted(environment):
        name = variable.removeprefix(PREFIX)
        if name == variable or name.lower() in known:
            continue
        if re.fullmatch(_PROVIDER_OPTION, variable) or re.fullmatch("|".join(_OTHER_VARIABLES), name):
            continue
        suggestions = get_close_matches(name.lower(), known, n=1, cutoff=0.8)
        advice = f"rename it to {PREFIX}{suggestions[0].upper()}, or unset it" if suggestions else "unset it"
        problems.append(f"unknown variable {variable!r}: {advice}")
    if problems:
        raise Misconfigured(f"environment: {'; '.join(problems)}")


def _format_error(error: Mapping[str, Any], origins: Mapping[str, str]) -> str:
    name = ".".join(str(part) for part in error["loc"])
    origin = origins.get(str(error["loc"][0]), "?") if error["loc"] else "?"
    key = name.removesuffix(".[key]").rpartition(".")[2]
    is_unknown_key = error["type"] == "extra_forbidden" or name.endswith(".[key]")
    if is_unknown_key and key in Settings.model_fields:
        return f"{name.removesuffix('.[key]')} ({origin}): move {key} above the first [table] header"
    if error["type"] == "string_pattern_mismatch":
        field = next(part for part in reversed(error["loc"]) if isinstance(part, str))
        return f"{name} ({origin}): must be {_EXPECTED_FORMATS.get(field, 'in the documented format')}"
    return f"{name} ({origin}): {error['msg']}"
