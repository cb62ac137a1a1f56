"""`happysim check --markdown`: appends the summary of a long check to a file."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from happysim.front.options import UsageError
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import MARKDOWN_BYTES_MAX, markdown


def append_page(path: Path, summary: LongSummary) -> None:
    """Append `summary` to `path`, so that the whole file stays within GitHub's limit."""
    with _opened(path) as file:
        size = path.stat().st_size
        # Without an empty line, the page could become a part of the last block of the file.
        gap = "\n\n" if size else ""
        # A file that is over the limit already is not meant for GitHub.
        used = size + len(gap) if size <= MARKDOWN_BYTES_MAX else 0
        page = markdown(summary, MARKDOWN_BYTES_MAX - used)
        if not page:
            raise UsageError(f"--markdown {path}: it has reached GitHub's limit; name another file")
        file.write(f"{gap}{page}".encode())


@contextmanager
def page_on_error(path: Path) -> Iterator[None]:
    """Append a page to `path` if the block raises, because no page would look like no finding."""
    with _opened(path):  # So that a wrong path does not cost a night.
        pass
    try:
        yield
    except KeyboardInterrupt:
        append_page(path, LongSummary(0, unchecked=[Unchecked(Why.INTERRUPTED, "", "")]))
        raise
    except Exception as error:
        unchecked = Unchecked(Why.ERROR, "", "", error_as_text(error))
        append_page(path, LongSummary(0, unchecked=[unchecked]))
        raise


@contextmanager
def _opened(path: Path) -> Iterator[BinaryIO]:
    try:
        with path.open("ab") as file:
            yield file
    except OSError as error:
        raise UsageError(f"--markdown {path}: cannot be written: {error.strerror}") from None
