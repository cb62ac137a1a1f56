"""Runs each `happysim` command in its own process, forked from a server that has imported it.

Starting Python and importing takes several times as long as most commands in the docs.
"""

from __future__ import annotations

import gc
import json
import math
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import NamedTemporaryFile

from happysim.front import cli
from happysim.front.commands import check_results
from happysim.front.reporting import progress, search_listener
from happysim.spec import budget

# Takes the folder and the arguments, and returns the exit code and the output.
Command = Callable[[Path, list[str]], tuple[int, str]]


@contextmanager
def commands(environment: dict[str, str], seconds_max: int) -> Iterator[Command]:
    """Yield a function that runs a command. The fork server stops when the block ends."""
    if not hasattr(os, "fork"):
        yield partial(_run_in_new_process, environment, seconds_max)
        return
    program, pipe = [sys.executable, "-P", __file__], subprocess.PIPE
    with subprocess.Popen(program, env=environment, stdin=pipe, stdout=pipe, text=True) as server:

        def run(folder: Path, arguments: list[str]) -> tuple[int, str]:
            with NamedTemporaryFile("r", encoding="utf-8") as output:
                asked = json.dumps([str(folder), arguments, output.name, seconds_max])
                print(asked, file=server.stdin, flush=True)
                return int(server.stdout.readline()), output.read()

        yield run


def _run_in_new_process(
    environment: dict[str, str], seconds_max: int, folder: Path, arguments: list[str]
) -> tuple[int, str]:
    done = subprocess.run(
        [sys.executable, "-P", __file__, *arguments],
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        timeout=seconds_max,
        check=False,
    )
    return done.returncode, done.stdout


def _configure() -> None:
    # Turn off progress output, because it depends on the speed of the machine.
    search_listener.PATIENCE = check_results._LONG = progress._FIRST_SECONDS = math.inf
    budget.SECOND //= 50  # So that the default budget ends within a second.


def _serve() -> None:
    cli.parser()  # It imports all commands.
    gc.freeze()
    for line in sys.stdin:
        folder, arguments, output, seconds_max = json.loads(line)
        if not (child := os.fork()):
            signal.alarm(seconds_max)
            os.chdir(folder)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(os.open(output, os.O_WRONLY), 1)
            os.dup2(1, 2)
            code = cli.main(arguments)
            sys.stdout.flush()
            os._exit(code)  # A normal shutdown would copy every shared page.
        os.write(1, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))


if __name__ == "__main__":
    _configure()
    if sys.argv[1:]:
        sys.exit(cli.main())
    _serve()
