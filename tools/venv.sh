#!/usr/bin/env bash
# Creates or updates .venv from the lock files, for `run` (runtime dependencies), `test` (plus what `make test` needs) or
# `dev` (plus all other development tools).
# Does nothing unless pyproject.toml, a lock file or the import hook for former names has changed.
set -euo pipefail
cd "$(dirname "$0")/.."
goal=${1:-run}
venv=.venv
stamp=$venv/.made-for-$goal

say() { printf 'orderwright: %s\n' "$1" >&2; }

fail() { say "$1"; exit 1; }

checksum() { cat pyproject.toml requirements/*.lock src/*former_names.* | cksum; }

is_current() { [ -f "$stamp" ] && [ "$(cat "$stamp")" = "$(checksum)" ] && "$venv/bin/python" -c '' 2>/dev/null; }

# A shim on PATH can point to a missing Python, so run each candidate.
find_python() {
    local candidate
    for candidate in ${PYTHON:-} python3.13 python3.12 python3.11 python3 python3.14; do
        if "$candidate" -c 'import sys; sys.exit(sys.version_info < (3, 11))' >/dev/null 2>&1; then
            echo "$candidate"
            return
        fi
    done
    fail "Python 3.11 or newer is needed (found: $(python3 --version 2>&1 || echo none)); install one, or name it with PYTHON=/path/to/python3.12."
}

make_venv() {
    local python
    if "$venv/bin/python" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then return; fi
    python=$(find_python)
    say "creating $venv with $("$python" --version)"
    rm -rf "$venv"
    if command -v uv >/dev/null; then
        uv venv --quiet --python "$("$python" -c 'import sys; print(sys.executable)')" "$venv"
    elif ! "$python" -m venv "$venv" >"${TMPDIR:-/tmp}/orderwright-venv.$$" 2>&1; then
        rm -rf "$venv" "${TMPDIR:-/tmp}/orderwright-venv.$$"
        fail "$python has no working venv module; on Debian or Ubuntu: apt install ${python##*/}-venv."
    fi
    rm -f "${TMPDIR:-/tmp}/orderwright-venv.$$"
}

# Reduces pip's output to the name of each package as pip fetches it, in lines of at most 80 columns.
show_progress() {
    local action name rest width=0
    while read -r action name rest; do
        case $action in
            Collecting) name=${name%%==*} ;;
            Processing) name=${name##*/}; name=${name%%-*} ;; # a wheel in a local index
            Installing) [ "$width" -gt 0 ] || continue; name="(unpacking)" ;;
            *) continue ;;
        esac
        if [ $((width + 1 + ${#name})) -gt 80 ]; then echo; width=0; fi
        printf ' %s' "$name"
        width=$((width + 1 + ${#name}))
    done
    if [ "$width" -gt 0 ]; then echo; fi
}

# Neither installer compiles bytecode. Python compiles a module on its first import, and most are never imported.
install() {
    if command -v uv >/dev/null; then
        uv pip install --python "$venv/bin/python" "$@"
    else
        "$venv/bin/python" -m pip install --no-compile --disable-pip-version-check --no-input "$@" \
            2> >(grep --line-buffered -v '^WARNING:' >&2) | show_progress >&2
    fi || fail "the packages could not be installed (see above); with no network there must at least be a local package cache."
}

# conda-forge's PostgreSQL exists for glibc Linux and macOS; elsewhere the machine's own PostgreSQL or DATABASE_URL is used.
conda_forge_has_postgres() {
    "$venv/bin/python" - <<'PYTHON'
import platform, sys
glibc = platform.libc_ver()[0] == "glibc" and platform.machine() in {"x86_64", "aarch64"}
sys.exit(not (glibc or sys.platform == "darwin"))
PYTHON
}

# Download during installation instead of at the first server start. A failure is printed but is not fatal.
fetch_postgres() {
    if [ -n "${DATABASE_URL:-}" ] || ! conda_forge_has_postgres; then return; fi
    "$venv/bin/python" - <<'PYTHON' || true
import logging
import sys
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded import find_binaries
logging.basicConfig(level=logging.INFO, format="orderwright: %(message)s")
try:
    find_binaries()
except Misconfigured as error:
    sys.exit(f"orderwright: {error}")
PYTHON
}

is_current && exit 0
locks=(-r requirements/image.lock) # run.lock plus the extras, so that the dashboard works after `make demo`
case $goal in
    run) packages="the runtime packages" satisfied="run" ;;
    test) packages="the runtime and test packages" satisfied="run test" ;;
    dev) packages="all development packages" satisfied="run test dev" ;;
    *) fail "the goal '$goal' is unknown; use run, test or dev." ;;
esac
[ "$goal" = run ] || locks+=(-r "requirements/$goal.lock")
make_venv
if conda_forge_has_postgres; then
    locks+=(-r requirements/embedded.lock)
else
    say "no PostgreSQL to fetch for this platform; set DATABASE_URL, or install PostgreSQL 14 or newer on the machine."
fi
say "installing $packages into $venv"
# The locks are complete. A resolver would look at releases newer than the locked ones, and reject them for having no hash.
install --require-hashes --no-deps "${locks[@]}"
say "installing Orderwright from this directory"
install --quiet --no-deps --no-build-isolation --editable .
fetch_postgres
for name in $satisfied; do checksum >"$venv/.made-for-$name"; done
