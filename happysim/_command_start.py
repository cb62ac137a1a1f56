"""Lets Ctrl-C end the command without a traceback while it has no work to save.

Python's handler raises `KeyboardInterrupt`, which nothing can catch while the package is being
imported. So in the command's process the signal has its default action, except in `interruptible`.
The package imports this module first.
"""

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager


def _is_command() -> bool:
    """Return whether this process is `happysim` or `python -m happysim`."""
    # `sys.argv` lacks the interpreter's options, and has "-m" in place of the module's name.
    words = sys.orig_argv[-len(sys.argv) :]
    if not words:  # Python is embedded in another program.
        return False
    program = os.path.basename(words[0])  # noqa: PTH119 - pathlib is slow to import
    return program.removesuffix(".exe") == "happysim"


_IS_QUIET = _is_command() and signal.getsignal(signal.SIGINT) is signal.default_int_handler
if _IS_QUIET:
    signal.signal(signal.SIGINT, signal.SIG_DFL)


@contextmanager
def interruptible() -> Iterator[None]:
    """Let Ctrl-C raise `KeyboardInterrupt` in the block."""
    if not _IS_QUIET:
        yield
        return
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)
