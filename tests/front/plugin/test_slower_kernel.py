"""A missing native kernel is mentioned once, after a slow search."""

from __future__ import annotations

import pytest

from happysim.front.commands import check_results
from happysim.front.plugin import session_summary
from happysim.kernel import switch
from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.support.project import LOCK, Project


@pytest.mark.slow_except("1")
@pytest.mark.parametrize(
    ("built", "chosen", "long", "times"),
    [(None, "", 0, 1), (None, "", 600, 0), (None, "reference", 0, 0), (object(), "", 0, 0)][
        :: sized(2, 1)
    ],
)
def test_a_missing_kernel_is_named_after_a_long_search(
    project: Project,
    run: Runner,
    monkeypatch: pytest.MonkeyPatch,
    *,
    built: object,
    chosen: str,
    long: float,
    times: int,
) -> None:
    monkeypatch.setattr(switch, "native", lambda: (built, ""))
    monkeypatch.setenv("HAPPYSIM_KERNEL", chosen)
    for module in check_results, session_summary:
        monkeypatch.setattr(module, "_LONG", long)
    project.write("properties/lock.py", LOCK)
    assert project.run("check").err.count("slower reference kernel") == times
    assert run().stdout.str().count("slower reference kernel") == times
