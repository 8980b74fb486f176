"""Run a program in a pseudo-terminal and answer its prompts."""

import os
import re
import selectors
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

TIMEOUT_S = 60


def orderwright_command(*arguments: str) -> list[str]:
    return [sys.executable, "-m", "orderwright", *arguments]


def answer_prompts(
    command: Sequence[str],
    answers: Iterable[tuple[str, str]],
    *,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    code: int = 0,
) -> str:
    """Type each answer at the prompt that starts with its text. Check the exit code, and return the screen."""
    controller, terminal = os.openpty()
    with subprocess.Popen(
        ["setsid", "--ctty", "--wait", *command],
        stdin=terminal,
        stdout=terminal,
        stderr=terminal,
        cwd=cwd,
        env=env or {"PATH": os.environ["PATH"]},
    ) as process:
        os.close(terminal)
        screen = b""
        try:
            for prompt, answer in answers:
                start = len(screen)
                while not re.search(rf"(?:^|\n){re.escape(prompt)}[^\n]*: $".encode(), screen[start:]):
                    output = _read(controller)
                    assert output, f"no prompt for {prompt}:\n{screen.decode()}"
                    screen += output
                os.write(controller, f"{answer}\n".encode())
            while output := _read(controller):
                screen += output
            assert process.wait(1) == code, screen.decode()
        finally:
            process.kill()
            os.close(controller)
    return screen.decode()


def _read(controller: int) -> bytes:
    """Return the next output, or nothing after a timeout or when the program has closed the terminal."""
    with selectors.DefaultSelector() as selector:  # `select.select` fails for file descriptors above 1023
        selector.register(controller, selectors.EVENT_READ)
        readable = selector.select(TIMEOUT_S)
    try:
        return os.read(controller, 65_536) if readable else b""
    except OSError:
        return b""
