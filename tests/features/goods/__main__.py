"""Run the physical model for many seeds on all cores, or print the history of one seed."""

import argparse
import logging
import os
import sys
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing

import structlog

from tests.kit.goods.warehouse import ACTIONS, Warehouse


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.features.goods", description=__doc__)
    parser.add_argument("--seed", type=int, help="print the history of this seed")
    parser.add_argument("--seeds", type=int, default=100, help="the number of seeds to run")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    options = parser.parse_args()
    if options.seed is None:
        return _run_seeds(range(options.first, options.first + options.seeds), options.jobs)
    violations, _, log = _run(options.seed)
    print("\n".join([*log, "", *(violations or ["passed"])]))
    return 1 if violations else 0


def _run_seeds(seeds, jobs):
    effects = Counter(dict.fromkeys(ACTIONS, 0))
    failed = 0
    with ProcessPoolExecutor(max_workers=jobs) as pool:
        for seed, (violations, counts, _) in zip(seeds, pool.map(_run, seeds, chunksize=5), strict=True):
            effects.update(counts)
            if violations:
                failed += 1
                print(f"seed {seed}: {violations[0]}")
                sys.stdout.flush()
    print("Took effect: " + ", ".join(f"{name} {count}" for name, count in sorted(effects.items())))
    print(f"{len(seeds) - failed} seeds passed, {failed} failed")
    return 1 if failed else 0


def _run(seed):
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    model = Warehouse(seed)
    with closing(model.shop):
        try:
            violations = model.run()
        except Exception as error:  # noqa: BLE001 - the other seeds must still run
            violations = [f"exception: {error!r}", traceback.format_exc()]
    return violations, model.effects, model.log


if __name__ == "__main__":
    sys.exit(main())
