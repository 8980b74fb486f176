"""Fake `systemctl` for systems without systemd: reads unit files and drop-ins and runs their commands.

It supports what the product's and PostgreSQL's units use: templates, users, directories, environment variables,
`Wants=`, `PartOf=`, `OnFailure=` and `OnSuccess=`. It has no automatic restarts, readiness notification or sandboxing.
Unsupported commands fail.
"""

import os
import pwd
import shlex
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterable
from fnmatch import fnmatch
from pathlib import Path

UNITS = [Path("/lib/systemd/system"), Path("/etc/systemd/system")]  # the latter wins
RUNNING = Path("/run/units")
STOP_TIMEOUT_S = 60.0


class Unit:
    """A systemd unit, with a list of values for each `Section.Key`. `file` is None if it has no unit file."""

    def __init__(self, name: str) -> None:
        self.name = name if "." in name else f"{name}.service"
        stem, _, self.kind = self.name.rpartition(".")
        prefix, at, self.instance = stem.partition("@")
        names = [f"{prefix}@.{self.kind}", self.name] if at else [self.name]
        unit_files = [
            directory / file_name
            for file_name in reversed(names)
            for directory in reversed(UNITS)
            if (directory / file_name).is_file()
        ]
        self.file = next(iter(unit_files), None)
        self._settings: dict[str, list[str]] = defaultdict(list)
        for file in [*unit_files[:1], *(part for file_name in names for part in drop_ins(file_name))]:
            self._read(file)

    def all(self, key: str) -> list[str]:
        return self._settings[key]

    def words(self, key: str) -> list[str]:
        return [word for value in self.all(key) for word in shlex.split(value)]

    def value_of(self, key: str, default: str = "") -> str:
        return (self.all(key) or [default])[-1]

    def _read(self, file: Path) -> None:
        section = ""
        for line in file.read_text(encoding="utf-8").splitlines():
            if line.startswith("["):
                section = line.strip("[]")
            elif line and line[0] not in "#;":
                key, _, value = line.partition("=")
                values = self._settings[f"{section}.{key.strip()}"]
                if value.strip():
                    values.append(self._expand_specifiers(value.strip()))
                else:
                    values.clear()

    def _expand_specifiers(self, value: str) -> str:
        for specifier, text in {"%i": self.instance, "%I": self.instance.replace("-", "/"), "%n": self.name}.items():
            value = value.replace(specifier, text)
        return value


def drop_ins(name: str) -> list[Path]:
    return [file for directory in UNITS for file in sorted((directory / f"{name}.d").glob("*.conf"))]


def start(unit: Unit) -> bool:
    if unit.file is None:
        sys.exit(f"systemctl: there is no unit {unit.name}")
    if unit.kind != "service":
        mark_active(unit, 0)
        return start_all(unit.words("Unit.Wants"))
    if is_active(unit) or not all(map(os.path.exists, unit.all("Unit.ConditionPathExists"))):
        return True
    succeeded = all(run(unit, command) == 0 for key in ("ExecStartPre", "ExecStart") for command in commands(unit, key))
    if unit.value_of("Service.Type") == "oneshot":
        for command in commands(unit, "ExecStopPost"):
            run(unit, command, SERVICE_RESULT="success" if succeeded else "exit-code")
    start_all(unit.words("Unit.OnSuccess" if succeeded else "Unit.OnFailure"))
    return succeeded


def start_all(names: Iterable[str]) -> bool:
    """Start every unit, even if one fails, and return whether all succeeded."""
    return False not in [start(Unit(name)) for name in names]


def stop(unit: Unit) -> None:
    for other in active():
        if unit.name in other.words("Unit.PartOf"):
            stop(other)
    for command in unit.all("Service.ExecStop"):
        run(unit, command)
    file = RUNNING / unit.name
    pid = int(file.read_text()) if file.exists() else 0
    if pid and is_alive(pid):
        kill = os.kill if unit.value_of("Service.KillMode") == "mixed" else os.killpg
        kill(pid, signal.Signals[unit.value_of("Service.KillSignal", "SIGTERM")])
        deadline = time.monotonic() + STOP_TIMEOUT_S
        while is_alive(pid):
            if time.monotonic() > deadline:
                sys.exit(f"systemctl: timed out stopping {unit.name}")
            time.sleep(0.02)
    file.unlink(missing_ok=True)


def commands(unit: Unit, key: str) -> list[str]:
    return unit.all(f"Service.{key}")


def run(unit: Unit, command: str, **variables: str) -> int:
    """Run a command to completion, or in the background if it is the main process of a simple service."""
    program = command.lstrip("-+")
    prefixes = command[: len(command) - len(program)]
    environment = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", **variables}
    environment |= dict(pair.split("=", 1) for pair in unit.words("Service.Environment"))
    for file in unit.all("Service.EnvironmentFile"):
        environment |= dict(line.split("=", 1) for line in Path(file).read_text().splitlines())
    words = [environment[word[1:]] if word.startswith("$") else word for word in shlex.split(program)]
    user = pwd.getpwnam("root" if "+" in prefixes else unit.value_of("Service.User", "root"))
    make_directories(unit, user)
    with Path(f"/run/log-{unit.name}").open("ab") as log:
        process = subprocess.Popen(
            words,
            cwd="/",
            env={**environment, "HOME": user.pw_dir, "USER": user.pw_name},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=os.getgrouplist(user.pw_name, user.pw_gid),
        )
    if unit.value_of("Service.Type", "simple") in {"simple", "notify"} and command in commands(unit, "ExecStart"):
        mark_active(unit, process.pid)
        return 0
    code = process.wait()
    if unit.value_of("Service.Type") == "forking":
        mark_active(unit, 0)
    return 0 if "-" in prefixes else code


def make_directories(unit: Unit, user: pwd.struct_passwd) -> None:
    for key, parent in (("StateDirectory", "/var/lib"), ("RuntimeDirectory", "/run")):
        for name in unit.words(f"Service.{key}"):
            directory = Path(parent, name)
            directory.mkdir(parents=True, exist_ok=True)
            os.chown(directory, user.pw_uid, user.pw_gid)


def mark_active(unit: Unit, pid: int) -> None:
    """Record the unit as active, with the ID of the process to stop, or 0 if there is none."""
    RUNNING.mkdir(exist_ok=True)
    (RUNNING / unit.name).write_text(str(pid))


def active() -> list[Unit]:
    return [Unit(file.name) for file in sorted(RUNNING.glob("*"))]


def matching(patterns: list[str]) -> list[Unit]:
    return [unit for unit in active() if any(fnmatch(unit.name, pattern) for pattern in patterns)]


def is_active(unit: Unit) -> bool:
    file = RUNNING / unit.name
    return file.exists() and is_alive(int(file.read_text()))


def is_alive(pid: int) -> bool:
    """0 stands for a unit without a process of its own."""
    return pid == 0 or Path(f"/proc/{pid}").exists()


def restart(unit: Unit) -> None:
    """Restart the unit and the active units that are `PartOf=` it."""
    parts = [other.name for other in active() if unit.name in other.words("Unit.PartOf")]
    stop(unit)
    start_all([unit.name, *parts])


def set_enabled(unit: Unit, *, enabled: bool) -> None:
    for parent in unit.words("Install.WantedBy"):
        link = UNITS[-1] / f"{parent}.wants" / unit.name
        link.unlink(missing_ok=True)
        if enabled:
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(unit.file)


def main(arguments: list[str]) -> int:
    """Run a systemctl command and return its exit code."""
    verb, *names = [word for word in arguments if not word.startswith("--")]
    if verb in {"enable", "disable"}:
        for name in names:
            set_enabled(Unit(name), enabled=verb == "enable")
    match verb:
        case "daemon-reload":
            pass
        case "is-enabled":
            return 0 if any(UNITS[-1].glob(f"*.wants/{Unit(names[0]).name}")) else 1
        case "list-units":
            sys.stdout.writelines(f"{unit.name} loaded active running\n" for unit in matching(names))
        case "try-restart":
            for unit in matching(names):
                restart(unit)
        case "start" | "enable" if verb == "start" or "--now" in arguments:
            return 0 if start_all(names) else 1
        case "stop" | "restart" | "disable" if verb != "disable" or "--now" in arguments:
            for name in names:
                (restart if verb == "restart" else stop)(Unit(name))
        case "enable" | "disable":
            pass
        case _:
            sys.exit(f"systemctl: this fake does not support {verb}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
