"""Check that every example in the manual is assigned to a test, and that the CLI accepts every documented command."""

import re
import shlex

import pytest
import typer.main

from orderwright.entrypoints.cli.registry import app
from tests.kit.docs.page import FENCE, Page
from tests.kit.paths import ROOT
from tests.system.docs.pages import PAGES

EXECUTABLE = {"sh", "console", "python", "ts", "sql", ""}

# For each page: its number of executable blocks, and the files in `tests` that run them.
# When you add a block, run it in a test or explain in NOT_RUN why no test can. Then update the number.
TESTED = {
    "README.md": (7, "system/docs/test_readme.py", "system/docs/test_containers.py"),
    ".github/extending.md": (1, "system/upgrade/test_newer_schema.py"),
    "docs/failure-tutorial.md": (20, "system/docs/test_failure_tutorial.py"),
    "docs/how-to/business-rules.md": (2, "system/docs/test_application_testing.py", "system/docs/test_custom_steps.py"),
    "docs/how-to/connect-a-shop.md": (
        1,
        "integration/application/connectors/shops/test_processes.py",
        "integration/application/connectors/shops/test_opening_stock.py",
    ),
    "docs/how-to/custom-steps.md": (3, "system/docs/test_custom_steps.py", "system/docs/test_changing_steps.py"),
    "docs/how-to/custom-integrations.md": (3, "system/docs/test_custom_integrations.py"),
    "docs/how-to/dashboard.md": (5, "system/docs/test_development_server.py", "system/docs/test_back_office.py"),
    "docs/how-to/event-feed.md": (8, "system/docs/test_event_feed.py", "system/installed/test_projection_tutorial.py"),
    "docs/how-to/external-services.md": (2, "system/docs/test_incoming_webhooks.py"),
    "docs/how-to/http-api.md": (2, "system/docs/test_development_server.py", "system/docs/test_type_checks.py"),
    "docs/how-to/import-shop-exports.md": (1, "system/docs/test_shop_examples.py"),
    "docs/how-to/invoices.md": (1, "system/docs/test_back_office.py"),
    "docs/how-to/logging.md": (1, "system/applications/sentry_events.py"),
    "docs/how-to/manage-orders.md": (6, "system/docs/test_how_to_guides.py", "system/docs/test_back_office.py"),
    "docs/how-to/move-from-another-system.md": (4, "system/docs/test_move_from_another_system.py"),
    "docs/how-to/outgoing-webhooks.md": (3, "system/docs/test_development_server.py"),
    "docs/how-to/own-storefront.md": (4, "system/docs/test_own_storefront.py"),
    "docs/how-to/phone-orders.md": (1, "system/docs/test_back_office.py"),
    "docs/how-to/python-client.md": (
        8,
        "system/docs/test_python_client.py",
        "system/docs/test_checkout.py",
        "system/applications/test_fastapi.py",
        "system/docs/test_application_testing.py",
    ),
    "docs/how-to/rehearse-without-accounts.md": (3, "system/docs/test_providers.py", "system/docs/test_rehearsals.py"),
    "docs/how-to/replay-events.md": (
        5,
        "system/docs/test_projections.py",
        "system/docs/test_back_office.py",
        "system/installed/test_projection_tutorial.py",
    ),
    "docs/how-to/returns.md": (4, "system/docs/test_back_office.py"),
    "docs/how-to/shipping-labels.md": (1, "system/docs/test_providers.py"),
    "docs/how-to/subscriptions.md": (2, "system/docs/test_subscriptions.py"),
    "docs/how-to/stock.md": (6, "system/docs/test_back_office.py", "system/docs/test_own_storefront.py"),
    "docs/how-to/submit-orders.md": (
        3,
        "system/applications/test_fastapi.py",
        "system/applications/test_django_migrations.py",
        "system/docs/test_how_to_guides.py",
        "system/docs/test_rabbitmq.py",
        "integration/workers/intake/test_outbox.py",
        "system/docs/test_postgres.py",
    ),
    "docs/how-to/warehouse.md": (4, "system/docs/test_back_office.py", "system/docs/test_development_server.py"),
    "docs/how-to/warehouse-service.md": (4, "system/docs/test_warehouse_service.py"),
    "docs/operations/change-settings.md": (1, "system/e2e/test_missing_rules.py"),
    "docs/operations/backup.md": (
        8,
        "system/upgrade/test_older_dumps.py",
        "system/postgres/test_backup.py",
        "system/deploy/test_backups.py",
        "system/deploy/test_one_server.py",
        "system/deploy/test_going_live.py",
    ),
    "docs/operations/change-a-provider.md": (3, "system/ordinary_shops/test_changing_providers.py"),
    "docs/operations/deploy-a-step.md": (
        3,
        "system/docs/test_changing_steps.py",
        "system/ordinary_shops/test_changing_rules.py",
    ),
    "docs/operations/rotate-a-key.md": (1, "system/docs/test_changing_keys.py"),
    "docs/operations/staging.md": (2, "system/docs/test_changing_staging.py", "system/docs/test_changing_export.py"),
    "docs/operations/cluster.md": (
        8,
        "system/deploy/test_patroni.py",
        "faults/drill/postgres.py",
        "system/docs/test_etcd.py",
    ),
    "docs/operations/container-backup.md": (9, "system/docs/test_containers.py"),
    "docs/operations/container-upgrade.md": (2, "system/docs/test_containers.py"),
    "docs/operations/kubernetes.md": (
        2,
        "system/docs/test_containers.py",
        "system/deploy/test_kubernetes_installation.py",
    ),
    "docs/operations/docker-compose.md": (
        3,
        "system/docs/test_containers.py",
        "system/deploy/test_compose_shop.py",
        "system/deploy/test_one_process_compose.py",
    ),
    "docs/operations/hosting-platform.md": (5, "system/docs/test_hosting_platform.py"),
    "docs/operations/monitoring.md": (1, "system/deploy/test_failed_units.py"),
    "docs/operations/one-server.md": (4, "system/deploy/test_going_live.py"),
    "docs/operations/processes.md": (
        4,
        "system/deploy/test_one_server.py",
        "system/docs/test_one_server_operations.py",
        "system/docs/test_how_to_guides.py",
    ),
    "docs/operations/personal-data.md": (7, "integration/application/back_office/privacy/test_manual.py"),
    "docs/operations/postgres.md": (2, "system/docs/test_postgres.py", "system/docs/test_how_to_guides.py"),
    "docs/operations/database-roles.md": (2, "system/docs/test_postgres.py"),
    "docs/operations/postgres-backup.md": (7, "system/postgres/test_backup_guide.py"),
    "docs/operations/postgres-upgrade.md": (3, "system/docs/test_postgres.py", "kit/postgres/pg_upgrade.py"),
    "docs/operations/rabbitmq.md": (4, "system/docs/test_rabbitmq.py"),
    "docs/operations/runbook.md": (
        10,
        "integration/application/back_office/attention/test_damaged_orders.py",
        "system/docs/test_how_to_guides.py",
        "system/docs/test_one_server_operations.py",
        "system/deploy/test_backups.py",
        "system/upgrade/test_older_dumps.py",
    ),
    "docs/operations/scaling.md": (4, "system/docs/test_projections.py", "system/docs/test_settings.py"),
    "docs/operations/upgrade.md": (2, "system/deploy/test_upgrade.py"),
    "docs/reference/order-schema.md": (1, "system/docs/test_how_to_guides.py"),
    "docs/reference/settings.md": (2, "system/docs/test_settings.py"),
    "docs/reliability.md": (1,),
    "docs/tutorial.md": (5, "system/docs/test_readme.py"),
    "examples/oscar_shop/README.md": (1, "system/docs/test_shop_examples.py"),
}
NEEDS_DOCKER = {"docker compose": "needs a container engine; `make containers` runs these commands"}
NEEDS_KUBERNETES = {"kubectl": "needs a Kubernetes cluster"}
# For each page: a part of each block or line that no test takes from the page, and the reason.
NOT_RUN = {
    "README.md": {
        "make demo": "CI runs these make targets",
        "python3 -m venv": "needs a package index; tests/system/installed installs the wheel",
    },
    "docs/how-to/http-api.md": {"proxy_pass": "needs nginx, which the tests do not install"},
    "docs/operations/cluster.md": {
        "pip install 'patroni": "needs a package index, like the apt and venv commands before it",
    },
    "docs/operations/container-backup.md": NEEDS_DOCKER | NEEDS_KUBERNETES,
    "docs/operations/container-upgrade.md": NEEDS_DOCKER,
    "docs/operations/docker-compose.md": NEEDS_DOCKER,
    "docs/operations/kubernetes.md": NEEDS_KUBERNETES,
    "docs/operations/runbook.md": {
        "systemctl --failed": "needs a running systemd",
        "journalctl --unit 'orderwright*'": "needs a running systemd",
    },
    "docs/operations/upgrade.md": {"pg_upgradecluster": "needs the packages of two Debian releases"},
    "docs/reliability.md": {"make chaos": "is itself a test harness"},
}

CLI = typer.main.get_command(app)
INVOCATION = re.compile(
    r"(?m)(?:^\s*|\$\(|sudo (?:-[ug] \w+ )*+|[A-Z_]+=\S+ |xargs .*)orderwright (.*?)(?= [|&<>;]|\)|$)"
)
PLACEHOLDER = re.compile(r"\b(?:ID|N|FILE|REASON|SERVICE|POSITION|VERSION|DAYS|NUMBER|TYPE|URL)\b|\.\.\.|\$")


def test_every_executable_block_is_assigned_to_a_test():
    counts = {name: sum(kind in EXECUTABLE for kind, _ in FENCE.findall(page.text)) for name, page in PAGES.items()}
    listed = {name: count for name, (count, *files) in TESTED.items() if files or name in NOT_RUN}
    assert {name: count for name, count in counts.items() if count} == listed, "test the block and update TESTED"


def test_the_listed_tests_and_exceptions_exist():
    assert [file for _, *files in TESTED.values() for file in files if not (ROOT / "tests" / file).exists()] == []
    assert [text for name, reasons in NOT_RUN.items() for text in reasons if text not in PAGES[name].text] == []


def test_commands_are_in_fenced_blocks():
    """The other checks do not see indented blocks."""
    indented = re.compile(r"\n\n {4,}(orderwright|sudo) ")
    assert [name for name, page in PAGES.items() if indented.search(FENCE.sub("", page.text))] == []


def test_the_cli_accepts_every_documented_command():
    assert {name: errors for name, page in PAGES.items() if (errors := usage_errors(page))} == {}


@pytest.mark.parametrize(
    "text",
    [
        "Run `orderwright order list`.",
        "Run `orders list --no-such-option`.",
        "```sh\nsudo -u orderwright orderwright orders show\n```",
        "```console\n$ orderwright orders cancel A-1 --reason unknown | cat\n```",
    ],
)
def test_a_wrong_command_is_detected(text):
    page = Page("README.md")
    page.text = text
    assert len(usage_errors(page)) == 1


def usage_errors(page):
    """Parse the page's commands without running them. Prose may omit the program's name and required arguments."""
    scripts = "\n".join([*page.blocks("sh"), *page.blocks(""), *page.console_commands()]).replace("\\\n", " ")
    lines = [(line, not line.endswith(" --")) for line in INVOCATION.findall(scripts)]  # xargs appends arguments
    for span in page.spans():
        first, second, *_ = [*span.split(), "", ""]
        command = CLI.commands.get(first)
        is_abbreviated = command and (second.startswith("--") or second in getattr(command, "commands", ()))
        lines += [(line, False) for line in INVOCATION.findall(f"orderwright {span}" if is_abbreviated else span)]
    return [f"{line}: {error}" for line, complete in lines if (error := usage_error(line, complete=complete))]


def usage_error(line, *, complete):
    command, words = CLI, shlex.split(line, comments=True)
    while words and words[0] in getattr(command, "commands", ()):
        command = command.commands[words.pop(0)]
    if {"--help", "--version"} & set(words):
        return ""
    if hasattr(command, "commands"):
        return "unknown command" if words or complete else ""
    try:
        command.make_context("orderwright", words)
    except Exception as error:  # noqa: BLE001 - the exception classes depend on the version of Typer
        match type(error).__name__:
            case "MissingParameter" | "BadOptionUsage" if not complete:
                return ""
            case "BadParameter" if "does not exist" in str(error) or PLACEHOLDER.search(line):
                return ""
        return str(error)
    return ""
