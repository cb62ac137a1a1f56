"""Replaces pytest's `capsys` and `capsysbinary`, so that each run reads only its own output."""

from __future__ import annotations

import io
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, NamedTuple


class CaptureResult(NamedTuple):
    """The stdout and stderr that were written since the last `readouterr`."""

    out: Any
    err: Any


class _Stream(io.TextIOBase):
    """A text stream whose state can be fingerprinted."""

    encoding, errors = "UTF-8", "strict"

    def __init__(self) -> None:
        self.buffer = io.BytesIO()

    def writable(self) -> bool:
        return True

    def write(self, text: str) -> int:
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        self.buffer.write(text.encode())
        return len(text)

    def take(self) -> bytes:
        found = self.buffer.getvalue()
        self.buffer.seek(0)
        self.buffer.truncate()
        return found


class CapturedOutput:
    """The value of `capsys` in one run."""

    def __init__(self, is_binary: bool) -> None:
        self.is_binary, self.out, self.err = is_binary, _Stream(), _Stream()

    def readouterr(self) -> CaptureResult:
        """Return the captured stdout and stderr, and clear them."""
        found = self.out.take(), self.err.take()
        return CaptureResult(*(each if self.is_binary else each.decode() for each in found))

    @contextmanager
    def disabled(self) -> Iterator[None]:
        """Discard what is written meanwhile, because every run would show it again."""
        with _capturing(self.is_binary):
            yield


@contextmanager
def _capturing(is_binary: bool) -> Iterator[CapturedOutput]:
    made = CapturedOutput(is_binary)
    with redirect_stdout(made.out), redirect_stderr(made.err):
        yield made


def capture_text() -> Iterator[CapturedOutput]:
    """Capture the output of one run as text, in place of the fixture `capsys`."""
    with _capturing(is_binary=False) as made:
        yield made


def capture_bytes() -> Iterator[CapturedOutput]:
    """Capture the output of one run as bytes, in place of the fixture `capsysbinary`."""
    with _capturing(is_binary=True) as made:
        yield made
