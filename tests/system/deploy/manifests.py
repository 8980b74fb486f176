"""Load deployment manifests for tests, with a minimal emulation of Kustomize.

The emulation covers only what the manifests use: a patch for all Deployments, lists merged by name, and common labels.
A test compares it with the real Kustomize if `kubectl` is installed.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import typer.main
import yaml

from orderwright.application.pipeline.settings.shop_settings import SHOP_SECRETS
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.cli.registry import app
from tests.kit.paths import ROOT

BASE = ROOT / "deploy" / "kubernetes" / "base"
EXAMPLE = ROOT / "deploy" / "kubernetes" / "overlays" / "example"
PODS = ("Deployment", "Job", "StatefulSet")
KEDA = Path(__file__).parent / "keda"

Document = dict[str, Any]


def documents(path: Path) -> list[Document]:
    return [document for document in yaml.safe_load_all(path.read_text()) if document]


def kustomization(directory: Path) -> Document:
    (loaded,) = documents(directory / "kustomization.yaml")
    return loaded


def base() -> list[Document]:
    """Return the base manifests with patches and labels applied."""
    settings = kustomization(BASE)
    patches = [document for patch in settings["patches"] for document in documents(BASE / patch["path"])]
    (labels,) = [entry["pairs"] for entry in settings["labels"]]
    loaded = [document for name in settings["resources"] for document in documents(BASE / name)]
    return [_labelled(_patched(document, patches), labels) for document in loaded]


def overlay(directory: Path) -> list[Document]:
    """Return the manifests with the patches of this overlay and of those that it extends."""
    if directory == BASE:
        return base()
    settings = kustomization(directory)
    (parent,) = settings["resources"]
    patches = [document for patch in settings["patches"] for document in documents(directory / patch["path"])]
    return [_patched(document, patches) for document in overlay((directory / parent).resolve())]


def config_map(manifests: Iterable[Document]) -> dict[str, str]:
    """Return the ConfigMap's variables, except for those that a patch removes with `null`."""
    (data,) = [document["data"] for document in manifests if document["kind"] == "ConfigMap"]
    return {name: value for name, value in data.items() if value is not None}


def _patched(document: Document, patches: list[Document]) -> Document:
    """Apply each patch that targets this document by name or by kind."""
    for patch in patches:
        if document["kind"] == patch["kind"] and patch["metadata"]["name"] in {"any", document["metadata"]["name"]}:
            document = {**merge(document, patch), "metadata": document["metadata"]}
    return document


def _labelled(document: Document, labels: dict[str, str]) -> Document:
    metadata = document["metadata"]
    metadata["labels"] = {**metadata.get("labels", {}), **labels}
    spec = document.get("spec", {})
    if "template" in spec:
        spec["template"]["metadata"]["labels"] |= labels
    if "matchLabels" in spec.get("selector", {}):
        spec["selector"]["matchLabels"] |= labels
    return document


def merge(original: Any, patch: Any) -> Any:
    """Merge mappings by key and lists of named items by name. The patch takes precedence."""
    if isinstance(original, dict) and isinstance(patch, dict):
        return {key: merge(original.get(key), patch.get(key, original.get(key))) for key in [*original, *patch]}
    if _is_named_list(original) and _is_named_list(patch):
        names = dict.fromkeys(item["name"] for item in [*original, *patch])
        return [
            merge(_find_by_name(original, name), _find_by_name(patch, name) or _find_by_name(original, name))
            for name in names
        ]
    return patch


def _is_named_list(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(item, dict) and "name" in item for item in value)


def _find_by_name(values: list[Document], name: str) -> Document | None:
    return next((item for item in values if item["name"] == name), None)


def schema_of_keda(kind: str) -> Document:
    """Return KEDA's schema for this kind, changed to reject unknown fields, which a cluster drops silently."""
    (loaded,) = documents(KEDA / f"{kind.lower()}s.yaml")
    schema: Document = loaded["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"]["metadata"] = {"type": "object", "required": ["name"]}
    strict: Document = _forbid_unknown_fields(schema)
    return strict


def _forbid_unknown_fields(schema: Any) -> Any:
    if isinstance(schema, list):
        return [_forbid_unknown_fields(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    converted = {key: _forbid_unknown_fields(value) for key, value in schema.items()}
    return {"additionalProperties": False, **converted} if isinstance(converted.get("properties"), dict) else converted


def containers(document: Document) -> Iterator[Document]:
    """Yield a pod's init containers and regular containers."""
    pod = document["spec"]["template"]["spec"]
    yield from pod.get("initContainers", [])
    yield from pod["containers"]


def is_command(words: list[str]) -> bool:
    """Return whether the CLI has this command and these options."""
    here: Any = typer.main.get_command(app)
    rest = list(words)
    while rest and rest[0] in getattr(here, "commands", {}):
        here = here.commands[rest.pop(0)]
    options = {name for parameter in here.params for name in parameter.opts}
    return not getattr(here, "commands", {}) and all(word in options for word in rest if word.startswith("--"))


def is_setting(variable: str) -> bool:
    """Return whether the environment variable corresponds to a setting or names the settings file."""
    if variable == "ORDERWRIGHT_CONFIG":
        return True
    name = variable.removeprefix("ORDERWRIGHT_").lower()
    known = {*Settings.model_fields, *(f"shop_main_{secret}" for secret in SHOP_SECRETS)}
    return variable.startswith("ORDERWRIGHT_") and {name, name.removesuffix("_file")} & known != set()
