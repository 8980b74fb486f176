"""Run a command of the CLI, and then print how many rows its queries have returned."""

from typing import Any

import psycopg

from orderwright.entrypoints.cli import main as run_command


def main() -> None:
    counts: list[int] = []
    execute = psycopg.Cursor.execute

    def counted(cursor: psycopg.Cursor[Any], *arguments: Any, **options: Any) -> psycopg.Cursor[Any]:  # noqa: ANN401
        counts.append(max(0, execute(cursor, *arguments, **options).rowcount))
        return cursor

    psycopg.Cursor.execute = counted  # type: ignore[method-assign, assignment]
    try:
        run_command()
    finally:
        print(sum(counts))


if __name__ == "__main__":
    main()
