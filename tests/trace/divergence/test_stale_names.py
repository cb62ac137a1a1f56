"""Names that the code no longer has are distinguished from choices that are not enabled."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Faults, Host, Node, Script, World, action, call, message, on
from happysim.trace.divergence.stale_names import stale_name


@message
class Take:
    job: int
    by: str = ""


class Queue(Node):
    @on(Take)
    def take(self, host: Host, sender: str, take: Take) -> None: ...

    @on.timer("lease")
    def expire(self, host: Host) -> None: ...

    @action
    def clean(self, host: Host) -> None: ...


class Later(Queue):
    @on.timer("tick")
    def tick(self, host: Host) -> None: ...


def worker() -> Any:
    yield call("q", Take(1))


WORLD = World.of(
    Queue("q"), Script("w", worker), faults=Faults(crashes=1, upgrades=(("q", Later),))
)


@pytest.mark.parametrize(
    ("choice", "says"),
    [
        ("deliver w -> q Take(job=7, by='?)=(') as call 1", ""),
        ("deliver w -> q Take(job=<a queue>) as call 1", ""),
        ("deliver w -> q Take(job=1) as call 1", ""),
        ("deliver w -> q Take(task=1) as call 1", "Take had the fields task, but now has job, by"),
        ("deliver w -> q Take(task=1) as call 2 of w~2", "Take had the fields task, but now has"),
        ("drop w -> q Grab(job=1, by='')", "q no longer handles Grab; it handles Take"),
        ("deliver v -> q Take(job=1, by='')", "the scenario no longer has v; it has q, w"),
        ("deliver q -> w answer 1 to call 1", ""),
        ("invoke w -> q Take(job=1, by='') as call 1", ""),
        ("invoke w -> q Grab() as call 1", "q no longer handles Grab"),
        ("invoke w -> p Take(job=1, by='') as call 1", "the scenario no longer has p"),
        ("fire q lease", ""),
        ("fire q tick", ""),
        ("fire q rent choosing 1", "q no longer has the timer rent; it has lease, tick"),
        ("fire w timeout", ""),
        ("act q clean", ""),
        ("act q wash", "q no longer has the action wash; it has clean"),
        ("crash q losing 1", ""),
        ("crash p", "the scenario no longer has p"),
        ("partition p | q", "the scenario no longer has p"),
        ("heal", ""),
        ("pause p", ""),
    ],
)
def test_a_name_that_no_longer_exists_is_reported(choice: str, says: str) -> None:
    assert stale_name(choice, WORLD, with_fields=True).startswith(says)
    assert bool(stale_name(choice, WORLD, with_fields=True)) is bool(says)
