#!/bin/sh
# Mirror the backups, the settings and the shop's code to the rsync target DESTINATION, without the encryption keys.
set -eu
: "${DESTINATION:?set it in /etc/default/orderwright-offsite}"
if ! ls /var/backups/postgresql/*/*.backup/status >/dev/null 2>&1; then
    echo "/var/backups/postgresql has no complete backup, so the off-site copy was left unchanged." >&2
    exit 1
fi
# rsync replaces and deletes files only at the end, so an interrupted transfer leaves the previous copy usable.
copy() {
    rsync --archive --compress --delay-updates --delete-after --timeout 600 \
        --exclude '*master_key*' --exclude '*customer_link_keys*' \
        /var/backups/postgresql /etc/orderwright "$DESTINATION"
}
# A transfer also fails if a WAL segment is completed or compressed meanwhile.
copy || copy || copy
