"""Keep Orderwright from starting at boot after a restore.

This matters for a rollback to 0.11.0 or earlier, whose workers do not wait for `orderwright resume`. The restore writes the
drop-in itself, because the installed units can belong to an earlier release.
"""

import subprocess
from pathlib import Path

from orderwright_backup.cluster import run

_UNITS = Path("/etc/systemd/system")
_WORKER_SERVICES = {"orderwright.service": "orderwright.service", "orderwright.target": "orderwright@worker.service"}
_DROP_IN = """\
# If `orderwright-backup restore` has disabled {unit}, the next start enables it again.
[Service]
ExecStartPre=+/bin/sh -ec 'if [ -e {marker} ]; then systemctl enable {unit}; rm {marker}; fi'
"""


def disable_until_started() -> None:
    """Disable the units that start at boot. Each is enabled again when the operator starts it."""
    for unit, service in _WORKER_SERVICES.items():
        if subprocess.call(["/usr/bin/env", "systemctl", "is-enabled", "--quiet", unit]) != 0:
            continue
        directory = _UNITS / f"{service}.d"
        directory.mkdir(exist_ok=True)
        marker = directory / "disabled-by-restore"
        marker.touch()
        (directory / "restore.conf").write_text(_DROP_IN.format(unit=unit, marker=marker))
        run("systemctl", "disable", "--now", unit)  # this also loads the drop-in
        print(f"{unit} does not start at boot until you have started it yourself.")
