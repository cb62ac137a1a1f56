"""The two parts of `make check`: `python .ci/demo.py bug` and `python .ci/demo.py proofs`.

Each prints the commands that it runs, and fails unless they end as its headings say.
"""

from __future__ import annotations

import ast
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

BUG = "properties/raft/bugs/safety.py::same_term_double_vote"
PROOFS = "properties/main_invariants.py"
TRACES = ".happysim/demo"
HAPPYSIM = (sys.executable, "-m", "happysim")
# The lines of a replay up to its verdict. The diagram below them is that of the check again.
REPLAY_LINES = 3


def check(arguments: str) -> None:
    """Run `happysim check` with `arguments`, and exit unless it passes."""
    print(f"$ happysim check {arguments}", flush=True)
    command = [*HAPPYSIM, "check", *shlex.split(arguments.replace("\\\n", ""))]
    # Standard error has the log of the progress. Verdicts and their warnings go to standard output.
    result = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False)
    if result.returncode:
        sys.exit(f"{result.stderr}the check ended with exit code {result.returncode}")


def replay() -> None:
    """Replay the saved trace, and exit unless it still violates its property."""
    print(f"$ happysim replay {TRACES} | head -{REPLAY_LINES}", flush=True)
    command = [*HAPPYSIM, "replay", TRACES]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    # An exception also has exit code 1, but no verdict.
    if result.returncode != 1 or not result.stdout:
        sys.exit(f"{result.stdout}{result.stderr}the replay did not reproduce the bug")
    print(*result.stdout.splitlines()[:REPLAY_LINES], sep="\n")


def show_bug() -> None:
    """Find a planted bug, shrink its trace and replay it."""
    if Path(TRACES).exists():
        shutil.rmtree(TRACES)
    print("== 1. A planted bug: a Raft server forgets its vote. Find it, and shrink its trace.\n")
    # The default strategy finds the shortest trace at once, which leaves nothing to shrink.
    check(f"{BUG} \\\n    --by uniform --save {TRACES}")
    print("\n== 2. The saved trace replays the bug.\n")
    replay()
    print()


def show_proofs() -> None:
    """State the sizes of the main invariants, and prove them."""
    module = ast.parse(Path(PROOFS).read_text(encoding="utf-8"))
    print(f"== 3. {ast.get_docstring(module)}\n")
    check(f"--strict {PROOFS}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["bug"]:
            show_bug()
        case ["proofs"]:
            show_proofs()
        case _:
            sys.exit(__doc__)
