"""Follow `one-server.md` as printed, with Debian's PostgreSQL and Caddy, an SMTP server and the providers' fakes.

The sandbox replaces apt, git, pip, sudo, systemd and DNS, and Caddy uses a certificate authority of its own.
"""

import email
import json
import re
import shlex
from email.policy import default

import pytest
from werkzeug.wrappers import Request, Response

from tests.kit.terminal import answer_prompts
from tests.kit.waiting import await_that
from tests.kit.web.browser import Browser
from tests.system.deploy.fake_providers import MAILDIR, SMTP_PASSWORD, SMTP_PORT, SMTP_USER, STRIPE_PORT
from tests.system.deploy.one_server import (
    BACKUP_GUIDE,
    BACKUP_HOST,
    GUIDE,
    ORDERWRIGHT,
    UPGRADE_GUIDE,
    copy_off_site,
    destroy,
    for_version,
    is_streamed,
    prepare,
    restore,
    run_section,
    start_fake_providers,
    written_directories,
)
from tests.system.deploy.sandbox import ENVIRONMENT, Sandbox, unavailable_reason

STAFF = "admin.shop.example"
PASSWORD = "a long test password"
STRIPE = f"curl --fail -sS --user sk_test_shop: http://127.0.0.1:{STRIPE_PORT}/v1/payment_intents"
ANSWERS = [
    ("payment_service", ""),
    ("stripe_secret_key", "sk_test_shop"),
    ("warehouse_service", ""),
    ("carrier_service", ""),
    ("easypost_api_key", "EZTKfake"),
    ("name", "Test Shop"),
    ("street", "1 Test St"),
    ("city", "Boston"),
    ("region", "MA"),
    ("postal_code", "02110"),
    ("country", "US"),
    ("phone", "6175550100"),
    ("risk_service", ""),
    ("mail_service", f"smtp://{SMTP_USER}@127.0.0.1:{SMTP_PORT}"),
    ("mail_from", "Test Shop <orders@shop.example>"),
    ("mail_password", SMTP_PASSWORD),
    ("alert_mail", "staff@shop.example"),
    ("time_zone", "America/New_York"),
    ("parcel_size_cm", "30x20x10"),
    ("easypost_express_rates", "USPS:Express"),
]

needs_sandbox = pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())


def test_the_page_has_at_most_twelve_commands_and_chains_none():
    script = re.sub(r"'[^']*'", "", "".join(GUIDE.blocks("sh")).replace("\\\n", ""))
    assert len(script.splitlines()) <= 12
    assert not re.search(r"[;&|]", script)


@needs_sandbox
@pytest.mark.process
def test_a_new_server_ships_its_first_order(tmp_path):
    with Sandbox(tmp_path) as sandbox:
        shell = sandbox.run_script
        version = go_live(sandbox)
        assert shell("systemd-analyze verify --man=no orderwright.service 2>&1") == ""
        assert shell("find /etc/orderwright -perm /o+rwx") == ""
        assert ".backup" in shell(f"pg_backupcluster {version} main list")
        findings = {row["check"]: row for row in json.loads(shell(f"{ORDERWRIGHT} doctor --json"))}
        assert [name for name, row in findings.items() if row["state"] != "ok"] == ["off-site copy"]
        assert findings["payment service"]["why"] == "stripe test mode, simulated on this host"
        assert findings["simulated services"]["why"] == "payment"
        assert {"backup stream", "base backup", "disk of /var/backups/postgresql"} <= findings.keys()
        assert "test mode" in findings["carrier service"]["why"]

        payment = ship_first_order(sandbox)
        link = link_in_shipping_email(sandbox)
        assert "Blue cup" in shell(f"curl --fail -sS --location {link}")
        await_that(lambda: captured(sandbox, payment) == 2480, within_s=30, interval_s=0.3)
        report = shell(GUIDE.span(f"{ORDERWRIGHT} services check payment"))
        assert report.rstrip().endswith("your checkout must not request it"), "multicapture is off by default"
        shell(GUIDE.span(f"{ORDERWRIGHT} reconcile"))
        shell("systemctl start orderwright-reconcile")
        assert shell("curl -sS -o /dev/null -w '%{http_code}' https://orders.shop.example/sign-in") == "404"
        assert written_directories(sandbox) <= {"/var/lib/orderwright"}
        shell(GUIDE.blocks("sh")[0].splitlines()[-1], code=3)


@needs_sandbox
@pytest.mark.process
@pytest.mark.night
@pytest.mark.parametrize("is_new_machine", [False, True])
def test_the_server_is_restored_from_its_backup_and_upgraded(tmp_path, is_new_machine):
    with Sandbox(tmp_path) as sandbox:
        shell = sandbox.run_script
        version = go_live(sandbox)
        payment = ship_first_order(sandbox)
        link = link_in_shipping_email(sandbox)
        await_that(lambda: captured(sandbox, payment) == 2480, within_s=30, interval_s=0.3)
        await_that(lambda: is_streamed(sandbox), within_s=30)
        destroy(sandbox, version)
        if is_new_machine:
            reinstall(sandbox, version)
        restore(sandbox, version, BACKUP_GUIDE.span("--from YOUR") if is_new_machine else "")
        shell(BACKUP_GUIDE.span("sudo systemctl start orderwright.service"))
        run_section(sandbox, "Upgrade one server", version, UPGRADE_GUIDE)
        await_health(sandbox)
        assert "Blue cup" in shell(f"curl --fail -sS --location {link}")
        assert "Redondo Beach" in shell(f"{ORDERWRIGHT} orders show WEB-1 --json")
        shell(GUIDE.span(f"{ORDERWRIGHT} reconcile"))


def go_live(sandbox):
    """Run the commands up to the first order. Return the PostgreSQL version."""
    version = prepare(sandbox)
    start_fake_providers(sandbox)
    run_section(sandbox, "Install", version)
    [settings] = GUIDE.shell_blocks_under("Settings")
    screen = answer_prompts(sandbox.command(settings), ANSWERS, env=ENVIRONMENT)
    assert sandbox.run_script("cat /etc/orderwright/master_key").strip() in screen
    [start] = GUIDE.shell_blocks_under("Start")
    *commands, doctor = for_version(start, version).splitlines()
    suggested = re.findall(r"(?m)^  (.+?)\r?$", screen.partition("Next, run:")[2].replace("NAME", "ada"))
    assert suggested == [settings.splitlines()[-1], *commands, doctor]
    sandbox.run_script("\n".join(commands), stdin=f"{PASSWORD}\n")
    await_health(sandbox)
    sandbox.run_script(doctor)
    return version


def reinstall(sandbox, version):
    """Keep only the off-site copies, install again, and rehearse with the saved keys."""
    sandbox.write("/etc/orderwright/code/shop_rules.py", "def hold_reason(order):\n    return None\n")
    sandbox.run_script("""sed -i '1i hold_rule = "shop_rules:hold_reason"' /etc/orderwright/orderwright.toml""")
    copy_off_site(sandbox)
    sandbox.run_script(f"""
        systemctl stop orderwright.service pg_receivewal@{version}-main postgresql@{version}-main
        mv /etc/orderwright/master_key /etc/orderwright/customer_link_keys /root
        rm -r /etc/orderwright /etc/default/orderwright-offsite /var/backups/postgresql /var/lib/orderwright*
        pg_dropcluster {version} main
        pg_createcluster {version} main --port 5432 -- --no-sync
        systemctl start postgresql@{version}-main
    """)
    run_section(sandbox, "Install", version)
    sandbox.run_script("install --mode 600 /root/{master_key,customer_link_keys} /etc/orderwright")
    rehearse(sandbox, version)


def rehearse(sandbox, version):
    """Rehearse with the saved keys and with wrong ones. Nothing may change, and the database has no network access."""
    shell = sandbox.run_script
    [block] = BACKUP_GUIDE.shell_blocks_under("Rehearse a restore")
    command = for_version(block, version).replace(BACKUP_HOST, "/srv/").strip()
    state = """
        find /srv/postgresql /srv/orderwright /etc/default /etc/systemd/system /run/units -printf '%p %C@\\n'
        ls /etc/orderwright /var/backups /var/lib/postgresql
    """
    before = shell(state)
    sandbox.write("/usr/local/bin/psql", '#!/bin/sh\nip link show up >>/tmp/interfaces\nexec /usr/bin/psql "$@"\n')
    output = shell(command)
    assert shell("rm /usr/local/bin/psql; cat /tmp/interfaces") == ""
    assert "The link keys match" in output
    assert "The master key decrypts" in output
    assert "orderwright resume" in output
    for name, problem in (("customer_link_keys", "lacks a key"), ("master_key", "could not decrypt")):
        assert problem in shell(f"echo {'x' * 40} >/etc/orderwright/{name}; {command} 2>&1", code=1)
        shell(f"cp /root/{name} /etc/orderwright")
    assert shell(state) == before


def await_health(sandbox):
    await_that(
        lambda: (
            sandbox.run_script(f"curl -s -o /dev/null -w '%{{http_code}}' https://{STAFF}/healthz || true") == "200"
        ),
        lambda: sandbox.run_script("tail /run/log-orderwright.service /run/log-caddy.service"),
        within_s=60,
        interval_s=0.3,
    )


def ship_first_order(sandbox):
    """Follow the numbered steps, and return the payment's ID."""
    staff = Browser(over_https(sandbox), host=STAFF)
    signed_in = staff.sign_in("ada", PASSWORD)
    assert "Secure" in signed_in.headers["Set-Cookie"]
    receipt = {"sku": "CUP-BLUE", "accepted:sku": "CUP-BLUE", "quantity": "10", "delivery": "first"}
    staff.follow(staff.submit("/stock", "/stock/receive", **receipt))
    checkout = "-d amount=2480 -d currency=usd -d payment_method=pm_card_visa -d confirm=true -d capture_method=manual"
    payment = json.loads(sandbox.run_script(f"{STRIPE} {checkout}"))["id"]
    assert "WEB-1" in sandbox.run_script(GUIDE.blocks("sh")[-1].replace("YOUR-PAYMENT", payment))
    await_that(lambda: "WEB-1" in staff.page("/warehouse").text, within_s=30, interval_s=0.5)
    assert staff.get("/labels").content_type == "application/pdf"
    staff.confirm(staff.post("/ship-parcels/preview", {"parcel": "WEB-1/1"}))
    return payment


def over_https(sandbox):
    """Return a WSGI application that passes each request to Caddy, and returns the response if it is text."""

    @Request.application
    def forward(request):
        command = ["curl", "-sS", "--http1.1", "--dump-header", "-", "--output", "/run/body"]
        for name, value in request.headers:
            command += ["--header", f"{name}: {value}"]
        if request.method == "POST":
            command += ["--header", f"Origin: https://{STAFF}", "--data-binary", request.get_data(as_text=True)]
        command.append(request.url.replace("http://", "https://", 1))
        status, *lines = sandbox.run_script(f": >/run/body; {shlex.join(command)}").strip().splitlines()
        response = Response(status=int(status.split()[1]), headers=[tuple(line.split(": ", 1)) for line in lines])
        if response.mimetype.startswith("text/"):
            response.set_data(sandbox.run_script("cat /run/body"))
        return response

    return forward


def link_in_shipping_email(sandbox):
    find = f"grep -l '^To: .*you@example.com' {MAILDIR}/new/*"
    await_that(lambda: sandbox.run_script(f"{find} || true"), within_s=30, interval_s=0.3)
    message = email.message_from_string(sandbox.run_script(f"cat $({find})"), policy=default)
    assert "on its way" in message["Subject"]
    return re.search(r"https://orders\.shop\.example/\S+", message.get_body(("plain",)).get_content())[0]


def captured(sandbox, payment):
    return json.loads(sandbox.run_script(f"{STRIPE}/{payment}"))["amount_received"]
