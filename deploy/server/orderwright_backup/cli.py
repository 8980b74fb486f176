"""The command line of `orderwright-backup`."""

import argparse
import os
import re
import signal
import sys
from datetime import UTC, datetime

from orderwright_backup.cluster import BackupError, Cluster
from orderwright_backup.restore import restore, trial
from orderwright_backup.stream import check_archive, finish_base_backup, stream

UNIT_COMMANDS = {
    "stream": stream,
    "check-archive": check_archive,
    "finish-base-backup": finish_base_backup,
    "trial": trial,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="orderwright-backup", description="See docs/operations/backup.md.")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    for name in UNIT_COMMANDS:
        commands.add_parser(name).add_argument("cluster", type=_parse_cluster)
    command = commands.add_parser("restore", help="stop Orderwright and replace the database with its backup")
    command.add_argument("cluster", type=_parse_cluster, help="the PostgreSQL cluster, such as 15-main")
    command.add_argument("--time", type=_parse_time, help="restore to this time, by default in the server's time zone")
    command.add_argument("--allow-gap", action="store_true", help="accept the loss of commits after a damaged segment")
    arguments = parser.parse_args()
    if arguments.command == "restore" and os.geteuid() != 0:
        parser.error("run this command with sudo")

    os.chdir("/")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        if arguments.command == "restore":
            restore(arguments.cluster, target=arguments.time, allow_gap=arguments.allow_gap)
        else:
            UNIT_COMMANDS[arguments.command](arguments.cluster)
    except (BackupError, OSError) as error:
        sys.exit(f"orderwright-backup: {error}")
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.raise_signal(signal.SIGINT)


def _parse_cluster(text: str) -> Cluster:
    if not (match := re.fullmatch(r"(\d+)-(\w+)", text)):
        raise argparse.ArgumentTypeError("write the version and the name, such as 15-main")
    return Cluster(*match.groups())


def _parse_time(text: str) -> datetime:
    try:
        time = datetime.fromisoformat(text).astimezone()
    except ValueError:
        raise argparse.ArgumentTypeError("write a time such as '2027-01-31 11:59' or '2027-01-31 11:59+01'") from None
    if time > datetime.now(UTC):
        raise argparse.ArgumentTypeError(f"{time} is in the future")
    return time
