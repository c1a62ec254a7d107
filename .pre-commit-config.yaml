# The quick checks of .ci/run before each commit: `pre-commit install`. They use the locked tools of .venv, which
# `./hubex test` makes, and those of package-lock.json, so no version is named twice.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types_or: [python, markdown]
      - id: javascript
        name: eslint and prettier
        entry: bash .ci/javascript --fix
        language: system
        types_or: [javascript, css]
        pass_filenames: false
      - id: lint-imports
        name: rooms import downwards
        entry: .venv/bin/lint-imports --no-cache --no-logo
        language: system
        types: [python]
        pass_filenames: false
