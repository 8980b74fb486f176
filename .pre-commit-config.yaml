# The hooks run the tools in .venv, whose versions requirements/dev.lock sets.
minimum_pre_commit_version: "3.2.0"
default_install_hook_types: [pre-commit, pre-push]
default_stages: [pre-commit]
repos:
  - repo: local
    hooks:
      - id: venv
        name: update .venv
        entry: make venv-dev
        language: system
        types: [python]
        pass_filenames: false
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types: [python]
      - id: check
        name: make check
        entry: make check
        language: system
        always_run: true
        pass_filenames: false
        stages: [pre-push]
