#!/bin/sh
# Install this checkout with pinned dependencies into the virtual environment /opt/orderwright/COMMIT; print its path.
# Existing releases and running processes are unaffected. Run as root; see docs/operations/one-server.md.
set -eu
cd "$(dirname "$0")/.."
release=/opt/orderwright/$(git rev-parse --short HEAD)
if [ ! -e "$release/complete" ]; then
    python3 -m venv --clear "$release"
    "$release/bin/pip" install --quiet --require-hashes --no-deps --requirement requirements/image.lock >&2
    "$release/bin/pip" install --quiet --no-deps --no-build-isolation . >&2
    touch "$release/complete"
fi
echo "$release"
