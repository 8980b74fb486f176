#!/usr/bin/env bash
# Whether the lowest versions that pyproject.toml allows still work: in an environment of their own they carry the sample orders to
# their end, and pass the tests of the places where a library does most of the work.
set -euo pipefail
cd "$(dirname "$0")/.."
room=$(mktemp -d)
trap 'rm -rf "$room"' EXIT
chmod 755 "$room" # the embedded PostgreSQL runs as somebody else where we are root
python=$room/venv/bin/python

uv=$(command -v uv || true)
if [ -z "$uv" ]; then
    .venv/bin/python -m pip install -qq --disable-pip-version-check --no-input --target "$room/uv" uv
    uv=$room/uv/bin/uv
fi
"$uv" venv --quiet --python .venv/bin/python "$room/venv"
"$uv" pip install --quiet --python "$python" --resolution lowest-direct --editable ".[embedded,etcd,web]"
"$uv" pip freeze --quiet --python "$python" --exclude-editable >"$room/lowest.txt"
"$uv" pip install --quiet --python "$python" -c "$room/lowest.txt" "pytest<9.2" pytest-timeout hypothesis pyyaml time-machine aiosmtpd stripe jsonschema openapi-spec-validator

(cd "$room" && venv/bin/orderwright demo)
# Old libraries on new ones of others warn of what will go; that is no fault of ours.
"$python" -m pytest -q -p no:cacheprovider -W default::DeprecationWarning \
    tests/infrastructure/serialization/test_codec.py tests/application/settings/test_model.py tests/application/support/test_logs.py tests/application/submission \
    tests/infrastructure/gateways tests/infrastructure/messaging/test_memory_broker.py tests/infrastructure/postgres/test_pooler.py \
    tests/entrypoints/cli/test_help.py tests/entrypoints/web/dashboard/test_auth.py tests/entrypoints/web/dashboard/test_looking.py
