"""Traces from before requests had variants still fail while their bug is there.

They were saved by commit 674f4e21, in which a statement and its commit were always one step.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim.trace.file.parser import loads
from happysim.trace.replay import replay
from tests.support.postgres import needs_postgres
from tests.support.redis import needs_redis
from tests.support.tables import slow_case

pytest.importorskip("asyncpg")
pytest.importorskip("psycopg")
# One of the programs leaves its connection open.
pytestmark = [needs_postgres, needs_redis, pytest.mark.filterwarnings("ignore::ResourceWarning")]
SAVED = Path(__file__).with_name("saved_servers")


@pytest.mark.parametrize(
    "name", [slow_case("both_are_counted"), slow_case("billed_once"), "two_jobs_are_done"]
)
def test_the_saved_steps_still_lead_to_the_bug(name) -> None:
    trace = loads((SAVED / f"{name}.txt").read_text())
    again = replay(trace, SAVED.parents[2])
    assert again.broken
    assert [*map(str, again.run.schedule)] == [each.choice for each in trace.steps]
