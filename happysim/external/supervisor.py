"""Runs a command, and kills it and its descendants when a pipe from the checker closes.

    python -I -S supervisor.py DESCRIPTOR COMMAND...

The kernel closes that pipe however the checker ends, so this also works after SIGKILL. On Linux the
supervisor adopts orphans, which catches descendants that have left the process group. It exits with
the command's code, or 128 plus the signal. It imports little, because it runs once per child.
"""

import ctypes
import os
import select
import sys

# The module `signal` adds only enums, which take a third of the start-up time to import.
signal = __import__("_signal")

_PR_SET_CHILD_SUBREAPER = 36
_CANNOT_RUN = 127


def supervise(lifeline: int, command: list[str]) -> int:
    """Run `command` until it exits or `lifeline` closes, and return the exit code."""
    os.set_inheritable(lifeline, False)
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    signals, wakeup = os.pipe()
    os.set_blocking(wakeup, False)
    signal.set_wakeup_fd(wakeup)
    for number in (signal.SIGCHLD, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    try:
        ignored_by_python = signal.SIGPIPE, signal.SIGXFSZ
        child = os.posix_spawnp(
            command[0], command, os.environ, setpgroup=0, setsigdef=ignored_by_python
        )
    except OSError as error:
        sys.stderr.write(f"cannot run {command[0]}: {error.strerror}\n")
        return _CANNOT_RUN
    # Otherwise the checker would not notice that the command has closed these.
    os.close(0)
    os.close(1)
    ended = status = 0
    while not ended and lifeline not in select.select([lifeline, signals], [], [])[0]:
        if signal.SIGTERM in os.read(signals, 256):
            break
        ended, status = os.waitpid(child, os.WNOHANG)
    _kill(-child)
    if not ended:
        _kill(child)
        status = os.waitpid(child, 0)[1]
    _kill_orphans()
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


def _kill(pid: int) -> None:
    try:
        os.kill(pid, signal.SIGKILL)
    except (ProcessLookupError, PermissionError):
        return  # It has already exited. For a group of zombies, macOS gives the second error.


def _kill_orphans() -> None:
    try:
        while True:
            if not os.waitpid(-1, os.WNOHANG)[0]:
                for pid in filter(_is_our_child, filter(str.isdigit, os.listdir("/proc"))):  # noqa: PTH208
                    _kill(int(pid))
                os.wait()
    except ChildProcessError:
        return


def _is_our_child(pid: str) -> bool:
    try:
        with open(f"/proc/{pid}/stat", "rb") as stat:  # noqa: PTH123 - pathlib is slow to import
            return stat.read().rpartition(b")")[2].split()[1:2] == [b"%d" % os.getpid()]
    except OSError:
        return False


if __name__ == "__main__":
    sys.exit(supervise(int(sys.argv[1]), sys.argv[2:]))
