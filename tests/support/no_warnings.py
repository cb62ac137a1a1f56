"""A pytest plugin of `make test`: it fails a test whose verdict has a warning, or lacks evidence.

Strict mode does not fit, because it rejects the default sample and accepts a deadlock.
"""

from collections.abc import Generator
from typing import Any

import pytest

from happysim.front.plugin.keys import ROW
from happysim.front.plugin.verified_rows import RUNNING
from happysim.front.reporting.rows import Row
from happysim.model.note import NoteKind


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, Any, None]:
    yield
    of_verify = [call["happysim_row"] for call in RUNNING[-1].rows if call["outcome"] == "passed"]
    texts = [item.stash.get(ROW, ""), *of_verify]
    for row in map(Row.loads, filter(None, texts)):
        if row.has_caveat or any(note.kind is NoteKind.VACUOUS for note in row.own + row.shared):
            pytest.fail(f"{row.name} has a warning; see the summary", pytrace=False)
