"""A child process behind non-blocking pipes, with limits on time and output."""

from __future__ import annotations

import atexit
import os
import select
import signal
import subprocess
import sys
import time
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import NamedTuple

from happysim.content.input_files import MIB
from happysim.external.json_lines import Misbehaved
from happysim.sandbox.debugger import PROMPT

# Limits for the reply to one input.
_STDOUT_MAX = 16 * MIB
_STDERR_MAX = 64 * MIB
_STDERR_KEPT = 4000
_CHUNK = 1 << 16
_EXIT_SECONDS = 1.0
_SUPERVISOR = str(Path(__file__).with_name("supervisor.py"))


class Launch(NamedTuple):
    """How to run one node. `timeout` and `connections` are the arguments of `external`."""

    node: str
    command: tuple[str, ...]
    folder: str
    timeout: float
    connections: bool = False
    # See `Scenario.has_old_send_order`.
    has_old_send_order: bool = False


class Pipes:
    """A running child process with non-blocking stdin, stdout and stderr.

    The methods raise `Misbehaved` if it exits, hangs or prints too much.
    """

    def __init__(self, launch: Launch) -> None:
        self._timeout = launch.timeout
        self._unsent, self._unread, self._stderr = bytearray(), bytearray(), b""
        self._deadline = 0.0
        self._stdout_size = self._stderr_size = 0
        (stdin, self._in), (self._out, stdout), (self._err, stderr), (watched, lifeline) = (
            os.pipe() for _ in range(4)
        )
        self._descriptors = [lifeline, self._in, self._out, self._err]
        try:
            self._supervisor = subprocess.Popen(
                [sys.executable, "-I", "-S", _SUPERVISOR, str(watched), *launch.command],
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
                pass_fds=[watched],
                cwd=launch.folder,
                # A node written in Python would otherwise iterate over sets in a random order.
                env={**os.environ, "PYTHONHASHSEED": "0"},
                # Ctrl-C is for the checker.
                start_new_session=True,
            )
        except BaseException as error:
            self._close()
            if isinstance(error, OSError):
                raise Misbehaved(f"could not be started: {error}") from None
            raise
        finally:
            for each in (stdin, stdout, stderr, watched):
                os.close(each)
        _OPEN.add(self)
        # The sandbox intercepts `os.read` and `os.write`, at the cost of a further system call.
        self._stdin = FileIO(self._in, "w", closefd=False)
        self._stdout = FileIO(self._out, closefd=False)
        self._awaits_stdin = False
        self._poll = select.poll()
        for each in (self._in, self._out, self._err):
            os.set_blocking(each, False)
            self._poll.register(each, 0 if each == self._in else select.POLLIN)

    @property
    def is_open(self) -> bool:
        """Whether the pipes are usable: False after `stop`, and in a forked copy of the checker."""
        return bool(self._descriptors)

    @property
    def unread(self) -> bytes:
        """The output that has arrived, but was not consumed."""
        return bytes(self._unread)

    @property
    def stderr(self) -> str:
        """The end of the standard error so far."""
        return self._stderr.decode(errors="replace")

    def send(self, data: bytes) -> None:
        """Queue `data`. It is written while we wait for output, so neither side blocks."""
        self._unsent += data
        self._write()

    def begin_reply(self) -> None:
        """Reset the deadline and the output size limits for the next reply."""
        self._deadline = 0.0
        self._stdout_size = self._stderr_size = 0

    def skip(self, expected: bytes) -> bool:
        """Consume the next output if it is exactly `expected`, and return whether it was."""
        unread = self._unread
        while not unread.startswith(expected):
            if not expected.startswith(unread):
                return False
            self._wait()
        del unread[: len(expected)]
        return True

    def read_line(self) -> bytes:
        """Consume and return the next line, with its newline."""
        unread, searched = self._unread, 0
        while (end := unread.find(b"\n", searched)) < 0:
            searched = len(unread)
            self._wait()
        line = bytes(unread[: end + 1])
        del unread[: end + 1]
        return line

    def stop(self) -> None:
        """Kill the process and its descendants, and wait until they are gone."""
        if self.is_open:
            os.close(self._descriptors.pop(0))
            try:
                self._supervisor.wait()
                while self._read_stderr():
                    pass
            finally:
                self._close()

    def disown(self) -> None:
        """Close the inherited copies of the pipes, in a process that was forked."""
        self._close()
        self._supervisor.returncode = 0  # It is not our child, so `Popen` must not wait for it.

    def _close(self) -> None:
        _OPEN.discard(self)
        while self._descriptors:
            os.close(self._descriptors.pop())

    def _wait(self) -> None:
        now = time.monotonic()
        self._deadline = self._deadline or now + self._timeout
        for descriptor, events in self._poll.poll(max(0.0, self._deadline - now) * 1000):
            if descriptor == self._out:
                self._read_stdout()
            elif descriptor == self._err:
                if not self._read_stderr():
                    self._poll.unregister(self._err)
            elif events == select.POLLOUT:
                self._write()
            else:
                self._poll.unregister(self._in)
        if self._stdout_size > _STDOUT_MAX:
            raise Misbehaved(f"flooded stdout: over {_STDOUT_MAX // MIB} MiB in one reply")
        if self._stderr_size > _STDERR_MAX:
            raise Misbehaved(f"flooded stderr: over {_STDERR_MAX // MIB} MiB in one reply")
        if now >= self._deadline and not PROMPT.is_open:
            raise Misbehaved(
                f"did not finish its reply within {self._timeout:g} s. It must end each reply "
                'with a line {"done": true} and flush stdout; if it is only slow, raise '
                "external(..., timeout=)"
            )

    def _write(self) -> None:
        try:
            del self._unsent[: self._stdin.write(self._unsent[:_CHUNK]) or 0]
        except BrokenPipeError:
            self._unsent.clear()  # The end of stdout, or the timeout, reports it.
        if self._awaits_stdin != bool(self._unsent):
            self._awaits_stdin = bool(self._unsent)
            with suppress(FileNotFoundError):  # It is unregistered once the child has closed it.
                self._poll.modify(self._in, select.POLLOUT if self._unsent else 0)

    def _read_stdout(self) -> None:
        data = self._stdout.read(_CHUNK)
        if not data:
            raise Misbehaved(self._how_it_ended())
        self._unread += data
        self._stdout_size += len(data)

    def _read_stderr(self) -> bool:
        try:
            data = os.read(self._err, _CHUNK)
        except BlockingIOError:
            return False
        self._stderr = (self._stderr + data)[-_STDERR_KEPT:]
        self._stderr_size += len(data)
        return bool(data)

    def _how_it_ended(self) -> str:
        try:
            code = self._supervisor.wait(_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            return "closed stdout before the end of its reply"
        names = {128 + each: f" ({each.name})" for each in signal.Signals}
        return f"exited with code {code}{names.get(code, '')} before the end of its reply"


_OPEN: set[Pipes] = set()


def _disown_all() -> None:
    for each in list(_OPEN):
        each.disown()


@atexit.register
def _stop_all() -> None:
    for each in list(_OPEN):
        each.stop()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_all)
