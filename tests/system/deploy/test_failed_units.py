"""A failed unit sends one email, without a database and with invalid settings."""

import email
from email.policy import default

import pytest

from tests.system.deploy.fake_providers import MAILDIR, SMTP_PASSWORD, SMTP_PORT, SMTP_USER
from tests.system.deploy.one_server import ALARM_SCRIPT, MONITORING, install_units, start_fake_providers
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

pytestmark = [pytest.mark.process, pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())]

SETTINGS_FILE = "/etc/orderwright/orderwright.toml"
SETTINGS = f"""
database_url = "postgresql:///orderwright?host=/run/postgresql"
stripe_secret_key_file = "/etc/orderwright/missing"
no_such_setting = 1
mail_service = "smtp://{SMTP_USER}@127.0.0.1:{SMTP_PORT}"
mail_password_file = "/etc/orderwright/mail_password"
mail_from = "orders@shop.example"
alert_mail = "staff@shop.example, owner@shop.example"
"""


@pytest.fixture
def sandbox(tmp_path):
    with Sandbox(tmp_path) as sandbox:
        sandbox.run_script(f"systemctl stop postgresql@{install_units(sandbox)}-main")
        sandbox.write(SETTINGS_FILE, SETTINGS)
        sandbox.write("/etc/orderwright/mail_password", SMTP_PASSWORD)
        start_fake_providers(sandbox)
        yield sandbox


def test_a_unit_that_keeps_failing_emails_its_journal_once(sandbox):
    sandbox.write(SETTINGS_FILE, f'time_zone = "unterminated\n{SETTINGS}')
    for _ in range(2):
        sandbox.run_script("systemctl start orderwright-reconcile", code=1)
    [message] = take_emails(sandbox)
    assert message["To"] == "staff@shop.example"
    assert "orderwright-reconcile.service failed" in message["Subject"]
    assert f"settings file {SETTINGS_FILE}" in message.get_content()


@pytest.mark.night
def test_the_new_release_emails_a_failed_upgrade_because_the_current_one_may_be_too_old(sandbox):
    sandbox.run_script("""
        readlink /opt/orderwright/current >/run/orderwright-upgrade.release
        rm /opt/orderwright/current
        echo run this script again >/run/log-orderwright-upgrade.service
        systemctl start orderwright-alarm@orderwright-upgrade.service.service
    """)
    [message] = take_emails(sandbox)
    assert "run this script again" in message.get_content()


@pytest.mark.night
def test_each_series_of_failed_starts_sends_one_email(sandbox):
    def emails_after(*results):
        for result in results:
            script = "/usr/local/lib/orderwright/record-result.sh"
            sandbox.run_script(f"SERVICE_RESULT={result} {script} orderwright.service 3")
        return len(take_emails(sandbox))

    assert emails_after("signal", "success", "exit-code", "exit-code") == 0
    assert emails_after(*["exit-code"] * 10) == 1
    assert emails_after("success", *["timeout"] * 3) == 1
    sandbox.run_script("touch --date '20 minutes ago' /run/orderwright-failures/*")
    assert emails_after(*["exit-code"] * 3) == 1


@pytest.mark.night
def test_the_operators_script_replaces_the_email_unless_it_fails(sandbox):
    [send_test_alert] = MONITORING.shell_blocks_under("Alerts for failed units")
    sandbox.write("/etc/orderwright/alarm", ALARM_SCRIPT)
    sandbox.run_script(send_test_alert)
    assert sandbox.run_script("cat /tmp/alarms") == "test\n"
    assert take_emails(sandbox) == []

    sandbox.write("/etc/orderwright/alarm", "#!/bin/sh\nexit 1\n")
    sandbox.run_script(send_test_alert)
    assert len(take_emails(sandbox)) == 1


def take_emails(sandbox):
    files = sandbox.run_script(f"find {MAILDIR}/new -type f").split()
    return [email.message_from_string(sandbox.run_script(f"cat {file}; rm {file}"), policy=default) for file in files]
