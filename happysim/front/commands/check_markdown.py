"""`happysim check --markdown`: appends the summary of a long check to a file."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from happysim._files import FileKind, append_output, check_output
from happysim.front.options import UsageError
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import MARKDOWN_BYTES_MAX, markdown

_SUMMARIES = FileKind(
    "a summary of `happysim check`", re.compile(rb"^## happysim findings", re.MULTILINE)
)


def append_page(path: Path, summary: LongSummary) -> None:
    """Append `summary` to `path`, so that the whole file stays within GitHub's limit."""
    size = path.stat().st_size if path.is_file() else 0
    # Without an empty line, the page could become a part of the last block of the file.
    gap = "\n\n" if size else ""
    # A file that is over the limit already is not meant for GitHub.
    used = size + len(gap) if size <= MARKDOWN_BYTES_MAX else 0
    page = markdown(summary, MARKDOWN_BYTES_MAX - used)
    if not page:
        raise UsageError(f"--markdown {path}: it has reached GitHub's limit; name another file")
    append_output(path, f"{gap}{page}".encode())


@contextmanager
def page_on_error(path: Path) -> Iterator[None]:
    """Append a page to `path` if the block raises, because no page would look like no finding."""
    # GitHub makes that file for any command of a step to append to.
    if path == Path(os.environ.get("GITHUB_STEP_SUMMARY", os.devnull)):
        append_output(path, b"")
    else:
        check_output(path, _SUMMARIES)
    try:
        yield
    except KeyboardInterrupt:
        append_page(path, LongSummary(0, unchecked=[Unchecked(Why.INTERRUPTED, "", "")]))
        raise
    except Exception as error:
        unchecked = Unchecked(Why.ERROR, "", "", error_as_text(error))
        append_page(path, LongSummary(0, unchecked=[unchecked]))
        raise
