"""Compare the jobs, balances and needs-attention items of the checkout and a commit, on histories that it stores.

The exit code is 0 if they are equal after every event, 1 if they differ, and 2 if the comparison could not run.
"""

import argparse
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from tests.kit.paths import ROOT
from tests.system.upgrade.histories.contents import Contents
from tests.system.upgrade.histories.differences import describe, differences
from tests.system.upgrade.histories.runner import OLDEST_COMMIT, ComparisonError, Source, fold_both, resolve
from tests.system.upgrade.releases import unpack

PYTEST = ("pytest", "-q", "-m", "not night", "--ignore-glob=*/test_properties.py")  # those files inject bugs
SUBJECTS = ("custom_steps", "orders", "returns/test_labels.py", "shipping/test_adapter_results.py")
MONEY_TESTS = "test_accounts or test_still_to_pay or test_promised_and_held_money or test_status"
SOURCES = (
    Source("scenarios", ("scenarios",), seeds=550),
    Source("accounts", ("tests.features.payments", "--accounts", "--count=1"), seeds=60),
    Source("payments", ("tests.features.payments", "--edits", "--clerk", "--count=1"), seeds=50),
    Source("simulation", ("tests.faults.simulation",), seeds=24),
    Source("goods", ("tests.features.goods",), seeds=3),
    Source("paper", ("tests.features.goods", "--paper"), seeds=2),
    Source("returns", ("pytest", "-q", "-m", "not night", "tests/features/returns", "-k", "random_histories")),
    Source("shops", (*PYTEST, "tests/integration/application/**/shops/test_random_histories.py")),
    Source("money", (*PYTEST, "tests/features/payments", "-k", MONEY_TESTS)),
    Source("edits", (*PYTEST, "tests/features/edits/test_goods.py")),
    Source("labels", (*PYTEST, "tests/features/goods", "-k", "test_cases or test_edited_orders or test_routine_day")),
    Source("features", (*PYTEST, *(f"tests/features/{subject}" for subject in SUBJECTS))),
)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.system.upgrade.histories", description=__doc__)
    parser.add_argument("commit", help=f"{OLDEST_COMMIT} or a later commit")
    parser.add_argument("--only", nargs="+", choices=[source.name for source in SOURCES], help="the sources to use")
    options = parser.parse_args()
    sources = [source for source in SOURCES if not options.only or source.name in options.only]
    try:
        commit = resolve(options.commit)
        with TemporaryDirectory(prefix="orderwright-histories-") as folder:
            unpack(commit, Path(folder))
            return _compare(sources, old=Path(folder), cache=ROOT / "build" / "histories" / commit[:12])
    except ComparisonError as error:
        print(error, file=sys.stderr)
        return 2


def _compare(sources, *, old, cache):
    contents = Contents()
    found = []
    for source in sources:
        earlier = contents.histories
        for log, before, after in fold_both(source, old=old, new=ROOT, cache=cache):
            contents.add(log, before)
            found += differences(log, before, after)
        print(f"{source.name}: {contents.histories - earlier:,} histories", flush=True)
    listing = cache / "differences.jsonl"
    listing.write_bytes(msgspec.json.Encoder().encode_lines(found))
    print("", *contents.describe(), "", *describe(found), sep="\n")
    if found:
        print(f"The results differ. {listing} lists every affected history.")
        return 1
    print("The job keys, due times, balances and needs-attention items are equal after every event.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
