"""Run the physical model for many seeds on all cores, or print the history of one seed."""

import argparse
import logging
import os
import sys
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from functools import partial

from tests.kit.goods.paper import PAPER_ACTIONS, PaperWarehouse
from tests.kit.goods.reservations import RESERVATION_ACTIONS, ReservingWarehouse
from tests.kit.goods.service import SERVICE_ACTIONS, ServiceWarehouse
from tests.kit.goods.warehouse import ACTIONS, Warehouse
from tests.kit.repetitions import REPETITIONS, describe_repetitions

MODELS = {
    "staff": (Warehouse, ACTIONS),
    "paper": (PaperWarehouse, PAPER_ACTIONS),
    "service": (ServiceWarehouse, SERVICE_ACTIONS),
    "reservations": (ReservingWarehouse, RESERVATION_ACTIONS),
}
HELP = {
    "paper": "let the packer work from paper",
    "service": "let warehouse services ship",
    "reservations": "let customers and another system reserve stock",
}


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.features.goods", description=__doc__)
    parser.add_argument("--seed", type=int, help="print the history of this seed")
    parser.add_argument("--seeds", type=int, default=100, help="the number of seeds to run")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    modes = parser.add_mutually_exclusive_group()
    for mode, text in HELP.items():
        modes.add_argument(f"--{mode}", dest="mode", action="store_const", const=mode, default="staff", help=text)
    options = parser.parse_args()
    if options.seed is None:
        return _run_seeds(range(options.first, options.first + options.seeds), options.jobs, mode=options.mode)
    violations, _, log, _ = _run(options.seed, mode=options.mode)
    print("\n".join([*log, "", *(violations or ["passed"])]))
    return 1 if violations else 0


def _run_seeds(seeds, jobs, *, mode):
    effects = Counter(dict.fromkeys(MODELS[mode][1], 0))
    run = partial(_run, mode=mode)
    repetitions = Counter()
    failed = 0
    with ProcessPoolExecutor(max_workers=jobs) as pool:
        for seed, (violations, counts, _, repeated) in zip(seeds, pool.map(run, seeds, chunksize=5), strict=True):
            effects.update(counts)
            repetitions.update(repeated)
            if violations:
                failed += 1
                print(f"seed {seed}: {violations[0]}")
                sys.stdout.flush()
    print("Took effect: " + ", ".join(f"{name} {count}" for name, count in sorted(effects.items())))
    print(describe_repetitions(repetitions))
    print(f"{len(seeds) - failed} seeds passed, {failed} failed")
    return 1 if failed else 0


def _run(seed, *, mode):
    logging.getLogger("orderwright").setLevel(logging.ERROR)
    REPETITIONS.clear()
    model = MODELS[mode][0](seed)
    with closing(model.shop):
        try:
            violations = model.run()
        except Exception as error:  # noqa: BLE001 - the other seeds must still run
            violations = [f"exception: {error!r}", traceback.format_exc()]
    return violations, model.effects, model.log, REPETITIONS.copy()


if __name__ == "__main__":
    sys.exit(main())
