#!/usr/bin/env bash
# Usage: dependency_range.sh lowest-direct|highest [TEST...]
# Tests one end of the dependency versions that pyproject.toml allows. Installs them in a temporary environment, then runs
# the demo, the tests that depend most on libraries, and the given tests.
set -euo pipefail
cd "$(dirname "$0")/.."
resolution=$1
shift
workdir=$(mktemp -d)
trap 'rm -rf "$workdir"' EXIT
chmod 755 "$workdir" # under root, the embedded PostgreSQL runs as another user
python=$workdir/venv/bin/python

uv=$(command -v uv || true)
if [ -z "$uv" ]; then
    .venv/bin/python -m pip install -qq --disable-pip-version-check --no-input --target "$workdir/uv" uv
    uv=$workdir/uv/bin/uv
fi
"$uv" venv --quiet --python .venv/bin/python "$workdir/venv"
"$uv" pip install --quiet --python "$python" --resolution "$resolution" --editable ".[embedded,otel,web]"
"$uv" pip freeze --quiet --python "$python" --exclude-editable >"$workdir/versions.txt"
"$uv" pip install --quiet --python "$python" -c "$workdir/versions.txt" "pytest<9.2" pytest-timeout pytest-xdist hypothesis pyyaml time-machine aiosmtpd stripe easypost jsonschema openapi-spec-validator

# `make demo` runs all sample orders. A few orders already start every process, and call every service.
"$python" -c 'import sys, pathlib, tests.kit.program as kit; kit.order_file(pathlib.Path(sys.argv[1]), 40)' "$workdir/orders.jsonl"
(cd "$workdir" && venv/bin/orderwright demo --orders orders.jsonl --workers 1)
# Old libraries trigger deprecation warnings in their newer dependencies, so these are not errors here.
# With the lowest Typer, arguments lose their help text; `make test` checks that we declare it.
"$python" -m pytest -q -p no:cacheprovider -n 2 --dist loadgroup -W default::DeprecationWarning -k "not has_help_text" "$@" \
    tests/unit/infrastructure/serialization/test_codec.py tests/unit/application/pipeline/settings/test_startup_settings.py tests/unit/application/support/diagnostics/test_logs.py tests/unit/application/pipeline/submission \
    tests/unit/infrastructure/gateways tests/unit/infrastructure/messaging/test_memory_broker.py tests/integration/infrastructure/postgres/test_pooler.py \
    tests/unit/entrypoints/cli/test_help.py tests/integration/entrypoints/web/dashboard/test_auth.py tests/integration/entrypoints/web/dashboard/test_read_only_pages.py

# SQLAlchemy is tested only here. Wherever it is installed, pgmq imports it, which slows the start of every process.
"$uv" pip install --quiet --python "$python" -c "$workdir/versions.txt" "sqlalchemy>=2,<2.2" graphql-core
# An application installs no `web` extra, so it can have a kombu without the PGMQ transport.
"$uv" pip install --quiet --python "$python" --resolution "$resolution" --upgrade-package kombu --editable .
"$uv" pip freeze --quiet --python "$python" | grep '^kombu=='
if [ "$resolution" = lowest-direct ]; then "$python" -c 'import kombu; assert kombu.VERSION[:2] == (5, 5)'; fi
"$python" -m pytest -q -p no:cacheprovider -W default::DeprecationWarning -k "sqlalchemy or older_kombu" \
    tests/integration/workers/intake/test_outbox.py tests/system/applications/test_older_kombu.py
