"""Static checks of docker-compose.yml and the Dockerfile, and tests of the setup scripts. Docker is not required."""

import os
import re
import secrets
import subprocess
from itertools import takewhile
from pathlib import Path

import psycopg
import pytest
import yaml
from psycopg.conninfo import make_conninfo

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.privacy import ERASURE_LOG_FILE
from tests.kit.paths import ROOT
from tests.system.deploy.manifests import is_command, is_setting
from tests.system.deploy.services import COMPOSE, SERVICES, drop_roles, load_script

PRODUCT_SERVICES = {name: service for name, service in SERVICES.items() if "ORDERWRIGHT_IMAGE" in service["image"]}
OPTIONAL_ROLES = {"api", "dashboard", "webhooks", "customer", "alerts"}
ROLES = {"worker", "relay", "projector", "intake", "keeper", "webhook-sender", "shop-sync", *OPTIONAL_ROLES}
ONE_SHOT_SERVICES = {"migrate", "logins", "queues", "secrets"}
LOGIN = {"projector": "projector", "migrate": "owner"}


def test_every_role_is_defined_and_scalable() -> None:
    assert SERVICES.keys() > ROLES
    assert not any("container_name" in service for service in SERVICES.values())


def test_ports_are_on_loopback_and_a_default_start_needs_no_particular_port() -> None:
    ports = {name: with_defaults(port) for name, service in SERVICES.items() for port in service.get("ports", [])}
    assert all(port.startswith("127.0.0.1:") for service in SERVICES.values() for port in service.get("ports", []))
    always = {name: port for name, port in ports.items() if "profiles" not in SERVICES[name]}
    assert always == {"postgres": "127.0.0.1::5432", "rabbitmq": "127.0.0.1::5672"}


def with_defaults(text: str) -> str:
    return re.sub(r"\$\{\w+:-(.*?)\}", r"\1", text)


def test_postgres_opens_the_volumes_of_earlier_releases() -> None:
    postgres = SERVICES["postgres"]
    assert with_defaults(postgres["image"]) == "postgres:17"
    assert f"postgres:{postgres['environment']['PGDATA']}" in postgres["volumes"]


@pytest.mark.parametrize("file", ["docker-compose.yml", "deploy/one-process/docker-compose.yml"])
def test_logs_are_limited_and_postgres_has_enough_locks(file: str) -> None:
    services = yaml.safe_load((ROOT / file).read_text())["services"]
    assert all(service["logging"]["options"]["max-size"] for service in services.values())
    assert "max_locks_per_transaction=256" in services["postgres"]["command"]


@pytest.mark.parametrize("name", sorted(PRODUCT_SERVICES))
def test_every_service_that_reads_settings_receives_the_modules_and_variables_of_the_shop(name: str) -> None:
    service = SERVICES[name]
    reads_settings = name not in {"secrets", "logins", "simulator"}
    [directory] = re.findall(r"RUN sh \S+add_shop_packages.sh \S+ (\S+)", (ROOT / "Dockerfile").read_text())
    assert ("ORDERWRIGHT_CONFIG" in service["environment"]) == reads_settings
    assert (f"${{SHOP_DIR:-./deploy/compose/shop}}:{directory}:ro" in service["volumes"]) == reads_settings
    assert any((ROOT / with_defaults(file)).is_file() for file in service["env_file"]) == reads_settings


def test_the_override_without_etcd_covers_every_service_that_uses_it() -> None:
    override = yaml.load((ROOT / "deploy/compose/without-etcd.yml").read_text(), yaml.BaseLoader)["services"]
    for section, key in (("depends_on", "etcd"), ("environment", "ORDERWRIGHT_COORDINATION_URL")):
        users = [name for name, service in SERVICES.items() if key in service.get(section, {})]
        assert "worker" in users
        assert all(key in override[name][section] for name in users)


@pytest.mark.parametrize("name", sorted(PRODUCT_SERVICES.keys() - {"secrets", "logins", "cli"}))
def test_services_run_commands_that_exist_with_settings_that_exist(name: str) -> None:
    assert is_command(PRODUCT_SERVICES[name]["command"])
    assert all(is_setting(variable) for variable in PRODUCT_SERVICES[name]["environment"])


def test_an_image_is_built_by_one_service_which_all_others_wait_for() -> None:
    """Parallel builds of the same image name conflict."""
    assert [name for name, service in PRODUCT_SERVICES.items() if "build" in service] == ["secrets"]
    for name in PRODUCT_SERVICES.keys() - {"secrets", "cli"}:
        assert "secrets" in waits_for(name)


def waits_for(name: str) -> set[str]:
    direct = set(SERVICES[name].get("depends_on", {}))
    return direct.union(*(waits_for(other) for other in direct))


def test_roles_keep_the_last_good_settings() -> None:
    for name in ROLES:
        assert "state:/var/lib/orderwright" in SERVICES[name]["volumes"]


@pytest.mark.parametrize("name", sorted(PRODUCT_SERVICES))
def test_containers_are_unprivileged_and_memory_limited(name: str) -> None:
    service = PRODUCT_SERVICES[name]
    assert service["read_only"]
    assert service["cap_drop"] == ["ALL"]
    assert "no-new-privileges:true" in service["security_opt"]
    assert service["mem_limit"]


@pytest.mark.parametrize("name", sorted(SERVICES))
def test_dependencies_are_one_shot_or_have_health_checks(name: str) -> None:
    for other, dependency in SERVICES[name].get("depends_on", {}).items():
        if dependency["condition"] == "service_completed_successfully":
            assert other in ONE_SHOT_SERVICES
        else:
            assert "test" in SERVICES[other]["healthcheck"]


@pytest.mark.parametrize("name", sorted(ROLES))
def test_roles_have_health_checks_and_time_to_drain(name: str) -> None:
    assert SERVICES[name]["healthcheck"]["test"] == ["CMD", "orderwright", "health", "live"]
    grace = Settings.model_fields["grace_s"].default
    assert int(SERVICES[name]["stop_grace_period"].removesuffix("s")) > grace + 10


def test_volumes_are_declared_and_used() -> None:
    used = {mount.split(":")[0] for service in SERVICES.values() for mount in service.get("volumes", [])}
    assert {mount for mount in used if not mount.startswith((".", "${"))} == COMPOSE["volumes"].keys()


def test_services_that_need_settings_start_only_on_request() -> None:
    assert {name: SERVICES[name].get("profiles") for name in ROLES} == {
        name: [name] if name in OPTIONAL_ROLES else None for name in ROLES
    }


def test_services_that_name_the_settings_file_mount_it() -> None:
    for service in PRODUCT_SERVICES.values():
        if path := service["environment"].get("ORDERWRIGHT_CONFIG"):
            assert f"${{SETTINGS_FILE:-./deploy/compose/settings.toml}}:{path}:ro" in service["volumes"]
    settings, origins = load(environment={}, file=ROOT / "deploy" / "compose" / "settings.toml")
    assert (dict(settings), set(origins.values())) == (dict(Settings()), {"default"})


@pytest.mark.parametrize("name", ["cli", "migrate"])
def test_operator_commands_keep_the_erasure_log_on_the_volume_that_earlier_releases_used(name: str) -> None:
    assert SERVICES[name]["environment"]["ORDERWRIGHT_ERASURE_LOG_FILE"] == f"/var/lib/orderwright/{ERASURE_LOG_FILE}"
    assert "state:/var/lib/orderwright" in SERVICES[name]["volumes"]


def test_operator_commands_have_the_worker_settings_and_start_no_worker() -> None:
    """`orderwright recover` calls the providers while the workers are stopped."""
    cli, worker = SERVICES["cli"], SERVICES["worker"]
    assert worker["environment"].items() <= cli["environment"].items()
    assert cli["volumes"] == worker["volumes"]
    assert not waits_for("cli")


def test_no_password_is_in_the_file() -> None:
    text = (ROOT / "docker-compose.yml").read_text()
    assert not re.search(r"://[^/\s]*:[^/\s]*@", text)
    assert not re.search(r"PASS(WORD)?: ", text)


@pytest.mark.parametrize("name", sorted(PRODUCT_SERVICES.keys() - {"secrets", "logins", "simulator"}))
def test_each_service_mounts_only_its_own_credentials(name: str) -> None:
    mounted = [mount for mount in PRODUCT_SERVICES[name]["volumes"] if "secrets" in mount]
    assert mounted == [f"{LOGIN.get(name, 'writer')}-secrets:/run/secrets:ro"]


def test_projectors_have_no_login_at_the_broker() -> None:
    files = {name: PRODUCT_SERVICES[name]["environment"].get("ORDERWRIGHT_BROKER_URL_FILE") for name in ROLES}
    assert files == {name: None if name == "projector" else "/run/secrets/broker_url" for name in ROLES}


def test_secrets_are_generated_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    script = load_script("make_secrets")
    for name in ("postgres", "rabbitmq", *script.LOGINS):
        (tmp_path / name).mkdir()
    monkeypatch.setattr(script, "SECRETS_DIR", tmp_path)
    script.main()
    generated = {path: path.read_text() for path in tmp_path.rglob("*") if path.is_file()}
    script.main()
    assert generated == {path: path.read_text() for path in tmp_path.rglob("*") if path.is_file()}
    password = (tmp_path / "postgres" / "password").read_text()
    assert password in (tmp_path / "owner" / "database_url").read_text()
    assert not any(password in generated[tmp_path / kind / "database_url"] for kind in ("writer", "projector"))
    assert len(password) >= 40
    assert {path.parent.name for path in generated if path.name == "broker_url"} == {"owner", "writer"}


def test_logins_have_least_privilege_and_support_password_rotation(
    tmp_path: Path, database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = load_script("make_logins")
    names = {kind: f"ow_{kind}_{secrets.token_hex(4)}" for kind in script.ROLES}
    monkeypatch.setattr(script, "SECRETS_DIR", tmp_path)
    write_url(tmp_path / "owner", database)
    with psycopg.connect(database) as connection:  # the script also runs while a restored database waits
        connection.execute("UPDATE installation SET events_oid = 0")
    try:
        for password in ("first", "second"):
            urls = {kind: make_conninfo(database, user=name, password=password) for kind, name in names.items()}
            for kind, url in urls.items():
                write_url(tmp_path / kind, url)
            script.main()
            can_insert = [may_add_events(url) for url in urls.values()]
            assert dict(zip(urls, can_insert, strict=True)) == {"writer": True, "projector": False}
    finally:
        drop_roles(database, names.values())


def write_url(directory: Path, url: str) -> None:
    directory.mkdir(exist_ok=True)
    (directory / "database_url").write_text(url)


def may_add_events(url: str) -> bool:
    with psycopg.connect(url) as connection:
        return connection.execute("SELECT has_table_privilege('events', 'INSERT')").fetchone() == (True,)


def test_image_has_a_numeric_user_health_check_and_pinned_dependencies() -> None:
    text = (ROOT / "Dockerfile").read_text()
    final = text.rpartition("FROM ")[2]
    assert re.search(r"^USER \d+:\d+$", final, re.MULTILINE)
    assert 'CMD ["orderwright", "health", "live"]' in final
    assert "pip" not in final
    assert "--require-hashes --no-deps" in text
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    for source in re.findall(r"^COPY (?!--from)(.*) \S+$", text, re.MULTILINE):
        for path in source.split():
            assert f"!{path.removesuffix('/*.whl').replace('[d]', 'd')}" in ignored


def test_every_copy_source_exists_in_a_fresh_clone() -> None:
    """A glob may match nothing, but BuildKit requires the directory before it (moby/buildkit#2933)."""
    listing = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=False)
    if listing.returncode and os.environ.get("CI") != "true":
        pytest.skip("this copy has no Git index")
    listing.check_returncode()
    files = [Path(name) for name in listing.stdout.splitlines()]
    tracked = {path for file in files for path in (file, *file.parents)}
    for sources in re.findall(r"^COPY (?!--from)(.*) \S+$", (ROOT / "Dockerfile").read_text(), re.MULTILINE):
        assert Path(sources.split()[0]) in tracked, "the classic builder needs one source that exists"
        for source in sources.split():
            before_glob = takewhile(lambda part: not re.search(r"[*?\[]", part), Path(source).parts)
            assert Path(*before_glob) in tracked, source
