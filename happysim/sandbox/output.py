"""Mutes the prints and logs of programs and adopted objects, which would appear for each branch.

`write` is replaced on the stream objects themselves, so it also covers a reference that was taken
earlier, such as that of a log handler. For other code the streams work as before.
"""

from __future__ import annotations

import io
import logging
import sys
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from typing import Any

from happysim.sandbox.cpython import dict_of
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.log_text import formatted
from happysim.sandbox.older_threads import has_older_reader
from happysim.sandbox.patching import PATCHES

_STREAMS = {"stdout": "stdout", "__stdout__": "stdout", "stderr": "stderr", "__stderr__": "stderr"}
# Streams that may wrap a real one, which their finalizers would close.
_REPLACEMENTS: list[Any] = []


class Output:
    """The destination of the prints and logs of one run of a program.

    They are discarded, unless `is_shown` lets them through or the callback `collect` takes them.
    """

    is_shown = False
    # Is called with the name of a stream, or "log", and a text.
    collect: Callable[[str, str], None] | None = None
    _last_record: logging.LogRecord | None = None

    @property
    def is_muted(self) -> bool:
        """Whether log records are not written out."""
        is_recorded = PROMPT.tap is not None and PROMPT.tap.is_recording
        return not (self.is_shown or is_recorded or _is_debugged())

    def take(self, record: logging.LogRecord) -> None:
        """Discard or collect `record`, once for all its handlers."""
        if PROMPT.tap is not None:  # A replay shows the records by itself.
            return
        if self.collect and record is not self._last_record:
            self._last_record = record
            self.collect("log", formatted(record))


def is_standard_stream(value: Any) -> bool:
    """Return whether `value` is stdout or stderr, as Python's own text stream around a file."""
    is_text = issubclass(type(value), io.TextIOWrapper)
    return is_text and any(value is getattr(sys, each) for each in _STREAMS)


def mute_streams(known: Container[int]) -> None:
    """Patch stdout and stderr to mute the code whose sandbox has an `output`.

    `known` has the `id` of each object that a program can reach. A `StringIO` among those is left
    alone, because a test will read it.
    """
    for attribute, name in _STREAMS.items():
        stream = getattr(sys, attribute)
        if type(stream) is io.TextIOWrapper and "happysim_mutes" in stream.__dict__:
            continue  # The usual case, before each step.
        is_plain = issubclass(type(stream), io.TextIOWrapper)
        attributes = vars(stream) if is_plain else dict_of(stream)
        if "happysim_mutes" in attributes or not isinstance(stream, io.TextIOBase):
            continue
        if type(stream) is io.StringIO and id(stream) in known:
            continue  # A fixture has redirected the stream, and the test will read it.
        for each in (stream, stream.buffer) if isinstance(stream, io.TextIOWrapper) else (stream,):
            _intercept(each, name)


@contextmanager
def streams_restored() -> Iterator[None]:
    """Undo the block's assignments to the standard streams."""
    before = sys.stdin, sys.stdout, sys.stderr
    try:
        yield
    finally:
        _REPLACEMENTS.extend(e for e in (sys.stdin, sys.stdout, sys.stderr) if e not in before)
        sys.stdin, sys.stdout, sys.stderr = before


def detach_wrappers(*real: Any) -> None:
    """Detach the streams that a run has put around the `real` ones, as its stdout or stderr.

    Otherwise their finalizers would close the real streams.
    """
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper) or stream in real:
            continue
        if "happysim_mutes" in dict_of(stream.buffer) and "happysim_mutes" not in vars(stream):
            stream.detach()


def _intercept(stream: Any, name: str) -> None:
    real_write, real_flush, real_close = stream.write, stream.flush, stream.close

    def write(data: Any) -> Any:
        output = _muted()
        if output is None or not isinstance(data, kinds):
            return real_write(data)
        if output.collect is not None:
            output.collect(name, data if isinstance(data, str) else data.decode(errors="replace"))
        return len(data)

    def flush() -> None:
        # The buffered text of others would reach the intercepted `buffer`, and be lost.
        if _muted() is None:
            real_flush()

    def close() -> None:
        if not _is_program():
            real_close()

    kinds: Any = str if isinstance(stream, io.TextIOBase) else bytes | bytearray
    space = vars(stream)
    ours = {"write": write, "flush": flush, "close": close, "happysim_mutes": True}
    if isinstance(stream, io.TextIOWrapper):
        real_detach = stream.detach
        ours["detach"] = lambda: stream.buffer if _is_program() else real_detach()
    own = {key: space[key] for key in ours if key in space}

    def undo() -> None:
        for key in [key for key, each in ours.items() if space.get(key) is each]:
            del space[key]
            space.update({key: own[key]} if key in own else {})

    PATCHES.undo_later(undo)
    space.update(ours)


def _is_program() -> bool:
    """Return whether a program is running, which must not close or detach the real streams."""
    return hasattr(here.sandbox, "output")


def _muted() -> Output | None:
    output: Output | None = getattr(here.sandbox, "output", None)
    return None if output is None or output.is_shown or _is_debugged() else output


def _is_debugged() -> bool:
    """Return whether a debugger is stepping through this code, or pdb is printing a stop."""
    if getattr(sys.gettrace(), "__qualname__", "") == "Bdb.trace_dispatch":
        return True
    return sys._getframe(3).f_globals.get("__name__") == "pdb"


def writes_out(handler: logging.Handler) -> bool:
    """Return whether `handler` writes records out, rather than keeping them for the program."""
    if hasattr(handler, "queue"):
        # The run's locks are emulated, so a real thread would never wake up for its records.
        return sandboxed(None, has_older_reader, handler.queue)
    if not isinstance(handler, logging.StreamHandler):
        is_known = type(handler).__module__ in ("logging.handlers", "rich.logging")
        return is_known and not hasattr(handler, "buffer")
    is_private = is_in_memory(handler.stream) and "happysim_mutes" not in vars(handler.stream)
    return not is_private or type(handler).__module__ == "_pytest.logging"


def is_in_memory(stream: object) -> bool:
    """Return whether `stream` keeps its text for a test, as that of `capsys` does in a run."""
    return isinstance(stream, io.StringIO) or type(dict_of(stream).get("buffer")) is io.BytesIO
