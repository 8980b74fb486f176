#!/bin/sh
# Upgrade this server to this checkout. Run as root; see docs/operations/upgrade.md.
# The upgrade completes, or the old release runs. If neither is possible, an alert goes out. You can repeat the script.
#
# Before it stops Orderwright, the script saves its state and starts orderwright-upgrade.service. That unit runs a copy
# of the script with --resume, which waits for the lock and then continues an upgrade that was killed.
set -eu
is_resumed=false
is_waiting=false
case "$*" in
"") takes_backup=true ;;
--no-backup) takes_backup=false ;;
--resume) is_resumed=true ;;
*)
    echo "usage: upgrade.sh [--no-backup]" >&2
    exit 2
    ;;
esac
if [ "$(id -u)" != 0 ]; then
    echo "upgrade.sh: run this script with sudo" >&2
    exit 2
fi
deploy=$(realpath "$(dirname "$0")")
cd /
umask 022
export ORDERWRIGHT_CONFIG=/etc/orderwright/orderwright.toml
current=/opt/orderwright/current
# The units that an unfinished upgrade has stopped, and that the next attempt must start.
stopped_units=/opt/orderwright/stopped-units
saved=/opt/orderwright/upgrade
upgrade_unit=orderwright-upgrade.service

fail() {
    echo "upgrade.sh: $*" >&2
    exit 1
}

as_service() {
    runuser -u orderwright -- "$release/bin/orderwright" "$@"
}

as_owner() (
    if [ -n "${OWNER_URL:-}" ]; then
        export ORDERWRIGHT_DATABASE_URL="$OWNER_URL" ORDERWRIGHT_DIRECT_URL="$OWNER_URL"
    fi
    runuser -u postgres -g orderwright -- "$release/bin/orderwright" "$@"
)

# Only the startup check decides, because a problem with an order or a provider must not prevent an upgrade.
check_release() {
    as_service doctor --json | "$release/bin/python" -I -c '
import json, sys

findings = json.loads(sys.stdin.read() or "[]")
startup = [finding for finding in findings if finding["check"] == "startup"]
for finding in findings:
    is_pending_migration = startup and finding["check"] == "migrations"
    if finding["state"] != "ok" and not is_pending_migration:
        print("{state}: {check}: {why}\n  Fix: {fix}".format(**finding))
sys.exit(not startup or startup[0]["state"] == "fail")
' || fail "the new release would not start. It imports your own modules from /etc/orderwright/code, and" \
        "installs the packages in /etc/orderwright/code/requirements.txt."
    as_owner migrate status >/dev/null
}

# A unit that runs an unknown command would fail only after the migration.
refuse_unit() {
    unit=orderwright@$1.service
    running=$(systemctl list-units --plain --no-legend --state=active,activating "$unit")
    if [ -n "$running" ] || systemctl is-enabled --quiet "$unit"; then
        fail "the new release has no command $1. Disable and stop $unit, and enable and start orderwright@$2.service."
    fi
}

database_waits() {
    as_service doctor --json | "$release/bin/python" -I -c '
import json, sys

findings = json.loads(sys.stdin.read() or "[]")
sys.exit(not any(finding["check"] == "restore" and finding["state"] == "fail" for finding in findings))
'
}

back_up() {
    cluster=$(runuser -u postgres -- psql --no-psqlrc --no-align --tuples-only --command 'SHOW cluster_name' | tr / -)
    if ! systemctl is-enabled --quiet "pg_basebackup@$cluster.timer"; then
        fail "pg_basebackup@$cluster.timer is not enabled. Enable the backups, or take your own and pass --no-backup."
    fi
    systemctl start "pg_basebackup@$cluster" || fail "the backup failed; see journalctl --unit pg_basebackup@$cluster."
}

start_upgrade_unit() {
    rm --recursive --force "$saved"
    mkdir --mode 700 "$saved" # the owner's URL can contain a password
    echo "$old" >"$saved/old"
    echo "$release" >"$saved/release"
    printf %s "${OWNER_URL:-}" >"$saved/owner-url"
    if $is_first_run; then
        touch "$saved/needs-restore-point"
    fi
    cp --recursive "$deploy/systemd" "$deploy/upgrade.sh" "$saved"
    cp "$deploy/systemd/$upgrade_unit" "$deploy/systemd/orderwright-alarm@.service" /etc/systemd/system/
    systemctl daemon-reload
    systemctl enable --quiet "$upgrade_unit"
    systemctl restart "$upgrade_unit"
}

discard_saved_state() {
    if ! $is_resumed; then
        systemctl stop "$upgrade_unit"
    fi
    rm --recursive --force "$saved"
}

# Name every unit, because systemctl does not wait for the parts of a target.
stop_units() {
    running=$(systemctl list-units --plain --no-legend --full --state=active,activating \
        orderwright.service orderwright.target 'orderwright@*.service')
    echo "$running" | awk 'NF { print $1 }' >>"$stopped_units"
    units=$(sort --unique "$stopped_units")
    sync --file-system "$stopped_units"
    stage=stopped
    echo "$units" | xargs --no-run-if-empty systemctl stop
}

start_units() {
    echo "$units" | xargs --no-run-if-empty systemctl start "$@"
}

await_ready() {
    case $1 in
    orderwright.target) return ;;
    orderwright.service) role=run ;;
    *) role=$(basename "${1#*@}" .service) ;;
    esac
    for _ in $(seq 90); do
        if as_service health ready --runtime-dir "/run/orderwright/$role" >/dev/null 2>&1; then
            return
        fi
        sleep 1
    done
    fail "$1 did not become ready; see journalctl --unit $1."
}

old_release_accepts_database() {
    runuser -u orderwright -- "$old/bin/orderwright" migrate check >/dev/null 2>&1
}

start_old_release() {
    if [ "$(readlink "$current")" != "$old" ]; then
        stop_units && ln --symbolic --force --no-dereference "$old" "$current" || return
    fi
    start_units
}

# Only the unit sends the alert, because the email quotes the unit's journal.
fail_with_alert() {
    echo "upgrade.sh: $1" >&2
    discard_saved_state
    exec 9>&-
    echo "$release" >/run/orderwright-upgrade.release
    rm --force "/run/orderwright-alarm/$upgrade_unit"
    systemctl start --no-block "orderwright-alarm@$upgrade_unit.service"
    exit 1
}

handle_failure() {
    set +e
    if [ "$stage" = stopped ] || { [ "$stage" = switched ] && [ "$old" != "$release" ]; }; then
        old_release_accepts_database && start_old_release && stage=reverted
    fi
    case $stage in
    checking) state="This attempt has not changed the services or the database." ;;
    reverted) state="The old release still accepts the database, and the services run as before." ;;
    stopped) state="Orderwright is stopped, and the old release cannot start." ;;
    switched) state="The database is migrated, but the new release may not be running." ;;
    started) state="The new release is in use, but its read models may be outdated." ;;
    esac
    case $stage in
    reverted | started) rm --force "$stopped_units" ;;
    stopped | switched) start_units --no-block ;; # if the database is only unavailable, systemd retries until it returns
    esac
    message="the upgrade did not finish. $state Correct the cause, and run this script again:"
    message="$message sudo /opt/orderwright/source/deploy/upgrade.sh"
    if $is_resumed; then
        fail_with_alert "$message"
    fi
    case $stage in
    checking) ;;
    reverted) discard_saved_state ;;
    *) echo "$message" >"$saved/failure" ;;
    esac
    fail "$message"
}

leave_to_upgrade_unit() {
    trap - EXIT PIPE
    fail "the upgrade continues in the background; see journalctl --follow --unit $upgrade_unit."
}

# Ctrl+C cancels the upgrade until a migration has ended the old release.
handle_interrupt() {
    if [ "$stage" = checking ] || old_release_accepts_database; then
        exit 1
    fi
    leave_to_upgrade_unit
}

migrate_database() {
    as_owner migrate up --no-refill
}

# Each step can be repeated, because a resumed upgrade starts here.
switch_release() {
    echo "Stopping Orderwright"
    stop_units
    if [ -e "$saved/needs-restore-point" ]; then
        echo "To roll back, use $old and --time '$(date '+%F %T.%6N%:z')'" | tee --append /opt/orderwright/upgrades.log
        rm "$saved/needs-restore-point"
        sync --file-system "$saved"
    fi

    echo "Migrating the database"
    # If the command fails after its commit, only the new release can run.
    migrate_database || as_owner migrate check >/dev/null 2>&1
    echo "This script starts the services and replays any outdated read models for you."
    ln --symbolic --force --no-dereference "$release" "$current"
    stage=switched
    as_owner migrate grants --existing
    cp --recursive "$deploy/systemd/." /etc/systemd/system/
    systemctl daemon-reload
    systemctl try-restart 'pg_receivewal@*.service'

    echo "Starting the units that were running"
    start_units --no-block # so that the next check adds no downtime
    if database_waits; then
        is_waiting=true # the units become ready only after `orderwright resume`
    else
        start_units
        for unit in $units; do
            await_ready "$unit"
        done
    fi
    stage=started

    echo "Replaying any outdated read models"
    as_owner migrate up
    trap - EXIT HUP INT PIPE TERM
    rm "$stopped_units"
    discard_saved_state
}

resume() {
    flock 9 # the script's child processes hold the lock too
    if [ ! -e "$saved/upgrade.sh" ]; then
        return
    fi
    old=$(cat "$saved/old")
    release=$(cat "$saved/release")
    OWNER_URL=$(cat "$saved/owner-url")
    if [ -e "$saved/failure" ]; then
        fail_with_alert "$(cat "$saved/failure")"
    elif [ -e "$stopped_units" ]; then
        echo "Resuming the interrupted upgrade"
        trap handle_failure EXIT
        switch_release
        report_success
    else
        discard_saved_state # the script had stopped nothing, or the operator has restored a backup
    fi
}

report_success() {
    if [ "$old" != "$release" ] && old_release_accepts_database; then
        echo "$old still accepts the database, so going back needs no restore; see docs/operations/upgrade.md#go-back."
    fi
    echo "Upgraded to $release. Next, do the remaining steps in docs/operations/upgrade.md."
    if $is_waiting; then
        echo "The database was restored or copied, and waits for you. After a restore, run orderwright recover and" \
            "then orderwright resume; see docs/operations/runbook.md#the-database-waits-for-an-operator."
    fi
}

[ -e "$ORDERWRIGHT_CONFIG" ] || fail "Orderwright is not installed; see docs/operations/one-server.md."
exec 9>/run/orderwright-upgrade.lock
stage=checking
if $is_resumed; then
    resume
    exit
fi
flock --wait 3 9 || fail "another upgrade is running. If it was interrupted, see journalctl --unit $upgrade_unit."
trap handle_failure EXIT
trap 'exit 1' HUP PIPE TERM
trap handle_interrupt INT

refuse_unit watch alerts
refuse_unit dlq-consumer keeper

echo "Installing the new release"
old=$(readlink "$current")
release=$("$deploy/release.sh")

echo "Checking the settings and your own code with $release"
check_release

# A repeated run keeps the first run's backup and restore point, because each backup replaces the oldest one.
is_first_run=true
if [ -e "$stopped_units" ] && ! old_release_accepts_database; then
    is_first_run=false
elif [ "$old" = "$release" ] && as_owner migrate check >/dev/null 2>&1; then
    is_first_run=false
fi
if $is_first_run && $takes_backup; then
    echo "Backing up the database"
    back_up
fi

echo "Waiting up to a minute for transactions that would block the migrations"
as_owner migrate preflight

start_upgrade_unit
trap leave_to_upgrade_unit HUP PIPE TERM
switch_release

if [ -z "$units" ]; then
    echo "Orderwright was not running before the upgrade, so it stays stopped."
elif ! $is_waiting; then
    echo "Checking the installation"
    as_service doctor || fail "the upgrade to $release is complete, but doctor reports a failure. Follow its advice."
fi
report_success
