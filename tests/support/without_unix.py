"""A pytest plugin that hides the modules and names that Windows lacks from this project's code.

Installed packages keep them, because those look at `sys.platform` instead.
"""

from __future__ import annotations

import builtins
import os
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

MODULES = "curses fcntl grp posix pty pwd readline resource syslog termios tty".split()  # noqa: SIM905
NAMES = {
    "os": """fork forkpty killpg setsid getpgid setpgid wait wait3 wait4 waitid WNOHANG getuid
        geteuid getgid chown fchown lchown mkfifo openpty pipe2 pread pwrite readv writev sendfile
        lockf fdatasync sync statvfs fstatvfs fchdir sysconf uname nice getloadavg register_at_fork
        sched_getaffinity sched_setaffinity posix_spawn posix_fallocate O_NONBLOCK O_CLOEXEC
        O_DIRECTORY O_NOFOLLOW O_SYNC O_DSYNC O_ACCMODE""",
    "signal": """SIGKILL SIGSTOP SIGCONT SIGALRM SIGHUP SIGQUIT SIGUSR1 SIGUSR2 SIGCHLD SIGPIPE
        SIGPROF SIGVTALRM SIGWINCH SIGXCPU SIGXFSZ SIGBUS alarm pause setitimer pthread_kill
        pthread_sigmask ITIMER_REAL ITIMER_PROF""",
    "socket": "AF_UNIX SO_REUSEPORT MSG_DONTWAIT MSG_NOSIGNAL SOCK_NONBLOCK SOCK_CLOEXEC",
    "select": "poll epoll kqueue POLLIN POLLOUT PIPE_BUF",
    "time": "clock_gettime clock_gettime_ns tzset CLOCK_MONOTONIC CLOCK_REALTIME",
}
FOLDERS = "benchmarks", "examples", "happysim", "properties", "tests"
_ROOT = Path(__file__).resolve().parents[2]
_OURS = tuple(f"{_ROOT / each}{os.sep}" for each in FOLDERS)


def _is_asked_by_us() -> bool:
    return sys._getframe(2).f_code.co_filename.startswith(_OURS)


def pytest_configure() -> None:
    real = builtins.__import__

    def importing(
        name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0
    ) -> Any:
        if name in MODULES and not level and _is_asked_by_us():
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
        return real(name, globals, locals, fromlist, level)

    class Hiding(ModuleType):
        def __getattribute__(self, name: str) -> Any:
            if name in hidden[super().__getattribute__("__name__")] and _is_asked_by_us():
                raise AttributeError(f"Windows has no {self.__name__}.{name}")
            return super().__getattribute__(name)

    hidden = {name: set(names.split()) for name, names in NAMES.items()}
    for name in NAMES:
        real(name).__class__ = Hiding
    builtins.__import__ = importing

    def import_or_skip(name: str, *more: Any, **options: Any) -> Any:
        if name in MODULES:
            pytest.skip(f"Windows has no {name}", allow_module_level=True)
        return real_or_skip(name, *more, **options)

    real_or_skip, pytest.importorskip = pytest.importorskip, import_or_skip
