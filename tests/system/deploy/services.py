"""The services of the Compose file and of the Kubernetes manifests."""

import importlib.util
from collections.abc import Iterable
from typing import Any

import psycopg
import yaml
from psycopg import sql

from tests.kit.paths import ROOT
from tests.system.deploy.manifests import base, containers

COMPOSE: dict[str, Any] = yaml.safe_load((ROOT / "docker-compose.yml").read_text())
SERVICES: dict[str, dict[str, Any]] = COMPOSE["services"]


def load_script(name: str) -> Any:
    spec = importlib.util.spec_from_file_location(name, ROOT / "deploy" / "compose" / f"{name}.py")
    assert spec is not None
    assert spec.loader is not None
    script = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(script)
    return script


def drop_roles(database: str, names: Iterable[str]) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        for name in names:
            for statement in ("DROP OWNED BY {} CASCADE", "DROP ROLE {}"):
                connection.execute(sql.SQL(statement).format(sql.Identifier(name)))


Definition = tuple[list[str], dict[str, str]]


def kubernetes(name: str) -> Definition:
    found = {(item["kind"], item["metadata"]["name"]): item for item in base()}
    *_, container = containers(found["StatefulSet" if name == "cli" else "Deployment", f"orderwright-{name}"])
    variables = {variable["name"]: variable["value"] for variable in container["env"]}
    return container.get("args", []), found["ConfigMap", "orderwright"]["data"] | variables
