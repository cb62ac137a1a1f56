"""A private server process in a temporary folder. Neither outlives the process that made them.

Two shells ensure that, even after a SIGKILL. One is the server's parent, and stops it when our end
of a pipe closes. The other removes the folder when we and the server have closed another pipe.
"""

from __future__ import annotations

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from happysim.programs.server_engine import ServerError
from happysim.programs.servers.virtual_clock import Code, VirtualClock, beyond_the_shell
from happysim.sandbox.virtual_system import WALL_START

# The wall-clock timeout, in seconds, for a server to start or to answer.
PATIENCE_SECONDS = 60
_REMOVES = 'trap "" HUP INT TERM; read _; rm -rf -- "$0"'
# The server's exit ends the shell too, which `is_running` notices.
_SUPERVISES = """exec 9<&0; "$@" </dev/null 9<&- & server=$!; trap "" HUP INT TERM
{ read _ <&9; kill -s "$0" $server; } & reader=$!
wait $server; kill -s KILL $reader 2>/dev/null"""
# The path of a Unix socket has at most 107 bytes.
_FOLDER_BYTES_MAX = 60
_LOG_LINES = 10
# Our ends of the pipes. A forked child must not keep its parent's servers alive.
_PIPES: set[int] = set()


def _close_pipes() -> None:
    while _PIPES:
        os.close(_PIPES.pop())


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_pipes)


class PrivateServer:
    """A server process with a temporary `folder` and a virtual `clock`. `start` launches it.

    With `unprivileged`, it never runs as root. `preloaded` has machine code for further C functions
    to replace through `LD_PRELOAD`, by CPU architecture and name.
    """

    def __init__(
        self,
        title: str,
        unprivileged: bool = False,
        preloaded: Mapping[str, Mapping[str, Code]] | None = None,
    ) -> None:
        self.title, self.clock = title, VirtualClock(preloaded)
        self.clock.set(WALL_START * 10**6)
        self._user = 65534 if unprivileged and os.geteuid() == 0 else None
        self._shells: list[subprocess.Popen[bytes]] = []
        self._pipes: list[int] = []
        parent = tempfile.gettempdir()
        is_open = self._user is None or all(
            each.stat().st_mode & 1 for each in (Path(parent), *Path(parent).parents)
        )
        parent = parent if is_open and len(os.fsencode(parent)) <= _FOLDER_BYTES_MAX else "/tmp"
        self.folder = Path(tempfile.mkdtemp(prefix="happysim-server-", dir=parent))
        self._shell(_REMOVES, [str(self.folder)], cwd="/", stdout=subprocess.DEVNULL)
        if self._user is not None:
            os.chown(self.folder, self._user, self._user)
        self._log = self.folder / "log"

    def _shell(self, script: str, arguments: Sequence[str], **options: Any) -> None:
        reads, writes = os.pipe()
        _PIPES.add(writes := beyond_the_shell(writes))
        self._pipes.append(writes)
        try:
            self._shells.append(
                subprocess.Popen(
                    ["/bin/sh", "-c", script, *arguments],
                    stdin=reads,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                    **{"env": {"PATH": os.environ.get("PATH", os.defpath)}, **options},
                )
            )
        finally:
            os.close(reads)

    def _options(self) -> dict[str, Any]:
        options: dict[str, Any] = {"cwd": self.folder}
        options["env"] = {"PATH": os.environ.get("PATH", os.defpath), "LC_ALL": "C", "TZ": "UTC"}
        options["pass_fds"] = self.clock.descriptor, self._pipes[0]
        if self._user is not None:
            options |= {"user": self._user, "group": self._user, "extra_groups": []}
        return options

    def run(self, command: Sequence[str]) -> None:
        """Run a tool such as `initdb` in the folder, as the server's user, on the real clock."""
        with self._log.open("ab") as log:
            ended = subprocess.run(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=False,
                **self._options(),
            )  # fmt: skip
        if ended.returncode:
            raise self.failure(f"could not be prepared by {command[0]}")

    def start(self, command: Sequence[str], stop_signal: str = "KILL") -> None:
        """Start the server in the folder, on the virtual clock. `stop_signal` ends it."""
        preload = f"LD_PRELOAD=/proc/self/fd/{self.clock.descriptor}"
        with self._log.open("ab") as log:
            arguments = [stop_signal, "env", preload, *command]
            self._shell(_SUPERVISES, arguments, stdout=log, **self._options())

    def halt(self) -> None:
        """Stop the server, if it was started, and keep the folder."""
        if len(self._shells) > 1:
            _PIPES.discard(pipe := self._pipes.pop())
            os.close(pipe)
            self._shells.pop().wait()

    @property
    def is_running(self) -> bool:
        return len(self._shells) > 1 and self._shells[-1].poll() is None

    def connect(self, name: str) -> socket.socket:
        """Connect to the Unix socket `name` in the folder, as soon as the server listens there."""
        deadline = time.perf_counter() + PATIENCE_SECONDS
        while True:
            made = socket.socket(socket.AF_UNIX)
            if not made.connect_ex(str(self.folder / name)):
                made.settimeout(PATIENCE_SECONDS)
                return made
            made.close()
            if not self.is_running or time.perf_counter() > deadline:
                raise self.failure("does not accept connections")
            time.sleep(0.005)

    def failure(self, what: str) -> ServerError:
        """Return an error with the end of the log. `what` is a phrase like "does not start"."""
        text = self._log.read_text(errors="replace") if self._log.exists() else ""
        lines = [f"\n  {each}" for each in text.splitlines()[-_LOG_LINES:]]
        log = f"; its log ends with:{''.join(lines)}" if lines else ""
        return ServerError(f"the private {self.title} server {what}{log}")

    def real_clock_error(self) -> ServerError:
        """Return the error for a server process that ignores the virtual clock."""
        return self.failure(
            "does not follow virtual time, so nothing was checked. It has to be dynamically "
            "linked and to accept LD_PRELOAD; install the distribution's package"
        )

    def stop(self) -> None:
        """Stop the server, and wait until the folder is gone."""
        if self._pipes:
            self.clock.close()
        while self._pipes:
            _PIPES.discard(pipe := self._pipes.pop())
            os.close(pipe)
        while self._shells:
            self._shells.pop().wait(PATIENCE_SECONDS)
