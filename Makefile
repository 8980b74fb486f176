# `make` lists the targets. Everything runs in .venv, which is made and renewed when it is needed.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
BIN := .venv/bin
ARGS ?=
PYTEST := $(BIN)/python -m pytest -n auto --maxprocesses 4 --dist loadgroup
OR_NONE := || { code=$$?; [ $$code = 5 ] || exit $$code; } # ARGS may choose only tests of the other kind

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-11s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: demo
demo: venv-run ## carry all sample orders to their end and show what happened (ARGS="..." is passed on)
	@$(BIN)/orderwright demo $(ARGS)

.PHONY: test
test: venv-dev ## run the tests that need no server but PostgreSQL, in minutes (ARGS="-k word" and the like is passed on to pytest)
	@$(PYTEST) -m "not slow" $(ARGS) $(OR_NONE)

.PHONY: test-slow
test-slow: venv-dev ## run what needs more than that: brokers, servers that are killed, whole processes
	@$(PYTEST) -m "slow and not night" $(ARGS) $(OR_NONE)

.PHONY: test-night
test-night: venv-dev ## run the longest ones: clusters and whole installations under faults
	@$(PYTEST) -m night $(ARGS) $(OR_NONE)

.PHONY: test-all
test-all: test test-slow test-night ## run all tests, each once

.PHONY: check
check: venv-dev ## the gate: format, lint, types, import contracts
	@$(BIN)/ruff format --check .
	@$(BIN)/ruff check .
	@$(BIN)/mypy
	@$(BIN)/lint-imports

.PHONY: lowest
lowest: venv-dev ## see whether the lowest versions that pyproject.toml allows still work
	@tools/lowest.sh

.PHONY: bench
bench: venv-dev ## measure what somebody decides by, beside what this machine allows (ARGS=--markdown renews docs/measured.md)
	@$(BIN)/python -m benchmarks $(ARGS)

.PHONY: bench-check
bench-check: venv-dev ## see in a minute whether something has become much slower than it must be
	@$(BIN)/python -m benchmarks.check $(ARGS)

.PHONY: bench-peers
bench-peers: venv-dev ## the same orders by Celery on RabbitMQ and by DBOS, as ratios
	@$(BIN)/python -m benchmarks.peers $(ARGS)

.PHONY: bench-scale
bench-scale: venv-dev ## throughput with 1, 2 and 4 workers over RabbitMQ and pgmq, as ratios, with fairness
	@$(BIN)/python -m benchmarks.scale $(ARGS)

.PHONY: chaos
chaos: venv-dev ## run the rows of the fault matrix that every commit must pass (ROW=F24 and SEED=7 for one)
	@$(BIN)/python -m tests.chaos $(addprefix --row ,$(ROW)) --seed $(or $(SEED),1) $(ARGS)

.PHONY: chaos-long
chaos-long: venv-dev ## these and the rows of the night, then kill every process in turn under a larger load (ORDERS=2000)
	@$(BIN)/python -m tests.chaos --level C --level N --seed $(or $(SEED),1) $(ARGS)
	@ORDERWRIGHT_CHAOS_ORDERS=$(or $(ORDERS),2000) $(BIN)/python -m pytest -m slow -n 0 tests/chaos

.PHONY: drill
drill: venv-dev ## a cluster of each engine on this machine, every node killed, frozen or cut off in turn (ORDERS=5000 SEED=1)
	@$(BIN)/python -m tests.drill --orders $(or $(ORDERS),5000) --seed $(or $(SEED),1) $(ARGS)

.PHONY: mutants
mutants: venv-dev ## break the product on purpose, thirty times over, and see whether the checker notices (ARGS="M2 M9": only these)
	@$(BIN)/python -m tests.mutants $(ARGS)

.PHONY: simulate
simulate: venv-dev ## run the pipeline under simulated faults, thousands of seeds on all cores (SEEDS=10000; ARGS="--seed 123 --trace")
	@$(BIN)/python -m tests.simulation --seeds $(or $(SEEDS),10000) $(ARGS)

.PHONY: migration
migration: venv-dev ## make the next migration from the changed files of migrations/functions (NAME=what_it_does)
	@$(BIN)/python -m tools.migration "$(NAME)"

.PHONY: reference
reference: venv-dev ## write the tables of docs/orders.md from the schema of orders
	@$(BIN)/python -m tools.order_reference

.PHONY: screenshots
screenshots: venv-dev ## take the pictures of the README anew (needs Chromium)
	@$(BIN)/python -m tools.screenshots

.PHONY: fmt
fmt: venv-dev ## format, and fix what ruff can fix
	@$(BIN)/ruff format .
	@$(BIN)/ruff check --fix .

.PHONY: lock
lock: ## renew requirements/*.lock from pyproject.toml (needs uv)
	@tools/lock.sh

.PHONY: clean
clean: ## remove .venv, caches and builds (never data)
	@rm -rf .venv build dist .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +

.PHONY: venv-run venv-dev
venv-run venv-dev: venv-%:
	@tools/venv.sh $*
