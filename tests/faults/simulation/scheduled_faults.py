"""Handlers for the faults and user actions that a scenario schedules at fixed times."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.faults.simulation.processes import Process, RelayProcess
from tests.faults.simulation.scenario import ScheduledFault
from tests.faults.simulation.seeded_random import seeded_rng
from tests.faults.simulation.users import SKUS

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

SERVICES = ("risk", "payment", "carrier", "mail", "warehouse")


def inject(world: "World", fault: ScheduledFault) -> None:
    """Inject a scheduled fault, unless the fault phase has ended."""
    if world.faults_enabled:
        world.trace.fault(fault.kind, "plan", f"{fault.duration_s:g} s")
        _HANDLERS[fault.kind](world, fault)


def _target_process(world: "World", fault: ScheduledFault) -> Process:
    processes = [*world.workers, *world.relays]
    return processes[int(fault.target * len(processes))]


def _target_order(world: "World", fault: ScheduledFault) -> str:
    numbers = world.scenario.orders
    return f"o{numbers[int(fault.target * len(numbers))]}"


def _outage(name: str) -> Callable[["World", ScheduledFault], None]:
    def start_outage(world: "World", fault: ScheduledFault) -> None:
        component = getattr(world, name)
        component.unavailable = True
        world.scheduler.after(
            fault.duration_s, "plan", f"{name} is back", lambda: setattr(component, "unavailable", False)
        )

    return start_outage


def _service_outage(world: "World", fault: ScheduledFault) -> None:
    services = (*SERVICES, *(f"warehouse:{name}" for name in world.policy.warehouse_setups))
    service = services[int(fault.target * len(services))]
    world.services.unavailable.add(service)
    world.scheduler.after(
        fault.duration_s, "plan", f"{service} is back", lambda: world.services.unavailable.discard(service)
    )


def _kill_all(world: "World", _: ScheduledFault) -> None:
    for process in (*world.workers, *world.relays):
        process.die()
    world.broker.purge()


def _second_relay(world: "World", _: ScheduledFault) -> None:
    if len(world.relays) == 1:
        world.relays.append(RelayProcess(world, "r2", seeded_rng(world.scenario.seed, "relay", 2)))
        world.relays[-1].start()


def _delivery(world: "World", fault: ScheduledFault) -> None:
    warehouse = world.warehouses[int(fault.target * 2)].id
    world.users.deliver(warehouse, SKUS[int(fault.target * 1000) % len(SKUS)], 1 + int(fault.target * 100) % 5)


def _loss(world: "World", fault: ScheduledFault) -> None:
    warehouse = world.warehouses[int(fault.target * 2)].id
    world.users.lose(warehouse, SKUS[int(fault.target * 1000) % len(SKUS)], 1 + int(fault.target * 100) % 3)


_HANDLERS: dict[str, Callable[["World", ScheduledFault], None]] = {
    "kill": lambda world, fault: _target_process(world, fault).die(),
    "freeze": lambda world, fault: _target_process(world, fault).freeze(fault.duration_s),
    "store outage": _outage("database"),
    "broker outage": _outage("broker"),
    "broker purged": lambda world, _: world.broker.purge(),
    "service outage": _service_outage,
    "everything killed": _kill_all,
    "cancel": lambda world, fault: world.users.cancel(_target_order(world, fault)),
    "hold": lambda world, fault: world.users.hold(_target_order(world, fault)),
    "release": lambda world, fault: world.users.release(_target_order(world, fault)),
    "delivery": _delivery,
    "cancel a line": lambda world, fault: world.users.cancel_line(_target_order(world, fault)),
    "loss": _loss,
    "pick": lambda world, _: world.packers.process_pending(),
    "short pick": lambda world, fault: world.packers.report_short_pick(_target_order(world, fault)),
    "refund": lambda world, fault: world.finance.refund(_target_order(world, fault)),
    "withdrawal": lambda world, fault: world.finance.withdraw(_target_order(world, fault)),
    "retry payment": lambda world, fault: world.finance.retry_payment(_target_order(world, fault)),
    "stop retries": lambda world, fault: world.finance.stop_retries(_target_order(world, fault)),
    "bounce": lambda world, _: world.finance.bounce(),
    "retry dead letters": lambda world, _: world.operators.process_pending(),
    "second relay": _second_relay,
    "step action": lambda world, fault: world.custom_steps.act(_target_order(world, fault)),
    "address change": lambda world, fault: world.custom_steps.change_address(_target_order(world, fault)),
    "step outage": _outage("custom_steps"),
}
