#!/bin/sh
# Usage: record-result.sh UNIT [LIMIT]. A unit runs this script as root in ExecStopPost.
# After a success, the unit's next failure is reported again. With LIMIT, that many failures in a row start the alarm.
# This replaces OnFailure for a service that restarts without limit: depending on its version, systemd would trigger
# OnFailure either never or at every restart.
set -eu
unit=$1
failures=/run/orderwright-failures/$unit
# A service that has not failed for 15 minutes has recovered.
if [ "$SERVICE_RESULT" = success ] || { [ -e "$failures" ] && [ -n "$(find "$failures" -mmin +15)" ]; }; then
    rm --force "$failures" "/run/orderwright-alarm/$unit"
fi
if [ "$SERVICE_RESULT" != success ] && [ $# -eq 2 ]; then
    mkdir --parents /run/orderwright-failures
    echo "$SERVICE_RESULT" >>"$failures"
    if [ "$(wc --lines <"$failures")" -eq "$2" ]; then
        systemctl start --no-block "orderwright-alarm@$unit.service"
    fi
fi
