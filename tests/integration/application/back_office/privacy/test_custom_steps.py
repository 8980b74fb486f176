"""The export and the erasure of a customer include the data of custom steps."""

from contextlib import closing
from dataclasses import replace

from orderwright import CustomStep, StepResult
from orderwright.domain.process import Policy
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.faulty_stores import FaultyPostgres
from tests.kit.shop.pipeline import InProcessPipeline, RecordingGateway, drive

SECRETS = ("ACCOUNT-4711", "PASSPORT-0815", "known to the owner", "Lovelace")


def refuse(order, _key):
    return StepResult.refused(f"{order.customer.ship_to.name} is unknown")


STEPS = {
    "erp": CustomStep("erp", before="authorize", run=lambda *_: StepResult.done({"account": SECRETS[0]})),
    "export": CustomStep("export", before="authorize", run=lambda *_: StepResult.pending()),
    "credit": CustomStep("credit", before="authorize", run=refuse, personal_data=True),
}


def test_step_data_is_encrypted_exported_and_erased(site):
    site.submit(site.order("A", "Ada Lovelace", customer_id="c1"))
    with closing(FaultyPostgres(site.database)) as store, closing(InProcessPipeline(store, RecordingGateway())) as shop:
        gateways = replace(shop.world.services.gateways(), custom_steps=CustomStepCaller(STEPS))
        shop.world._outside = DecryptingGateway(gateways, make_key_store(store))
        shop.policy = Policy(has_custom_steps=True)
        shop.receive("cup")
        worker = shop.worker(encrypt_note=shop.world._outside.encrypt_note)
        drive(shop, shop.is_idle, worker, wake_ready_jobs=True)
        site.erase("c1", code=3)  # the order is open, although it has no job
        site.run(f"""steps complete A export --data '{{"passport": "{SECRETS[1]}"}}'""")
        site.run(f"steps skip A credit --reason '{SECRETS[2]}'")
        drive(shop, lambda: shop.closed("A") and shop.is_idle(), worker, wake_ready_jobs=True)

    stored = str([site.sql(f"SELECT t::text FROM {table} t") for table in ("events", "commands")])
    exported = site.run("customers export c1").stdout
    assert [(secret in stored, secret in exported) for secret in SECRETS] == [(False, True)] * len(SECRETS)

    site.erase("c1")
    shown = site.run("orders show A --json").stdout + site.run("orders timeline A --json").stdout
    assert ("CustomStepSignaled" in shown, [secret for secret in SECRETS if secret in shown]) == (True, [])
