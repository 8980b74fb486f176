"""Record the public surface of a release: `.venv/bin/python -m tests.system.upgrade.record_surface COMMIT`.

The record is committed, so that the test also runs in a clone without the history. Each release replaces the record of
the one before it, whose surface it contains.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.system.upgrade.releases import unpack

RECORD = Path(__file__).with_name("released_surface.json")


def record(commit: str) -> str:
    """Run `surface.py` on the commit's source code, and return JSON with one line for each interface."""
    with tempfile.TemporaryDirectory() as folder:
        unpack(commit, Path(folder))
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join([f"{folder}/src", folder])}
        command = [sys.executable, Path(__file__).with_name("surface.py")]
        surface = json.loads(subprocess.check_output(command, cwd=folder, env=environment, timeout=120))
    lines = ",\n".join(
        f"{json.dumps(key)}:{json.dumps(value, separators=(',', ':'))}" for key, value in surface.items()
    )
    return f'{{"commit":"{commit}","surface":{{\n{lines}\n}}}}\n'


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the commit of the release")
    RECORD.write_text(record(parser.parse_args().commit), encoding="utf-8")
