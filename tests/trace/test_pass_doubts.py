"""A replay that could not have failed gets the warning that a check would give."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import check
from happysim.front.reporting.replay_text import warning_of
from happysim.trace.file.record import trace_of
from happysim.trace.replay import Effort, replay
from tests.support.project import fresh_imports
from tests.trace.test_replay import Project

LOCK = """
from happysim import Node, World, action
from happysim.invariants import mutual_exclusion

class Member(Node):
    tries: int = 0
    holds: bool = False

    @action
    def enter(self, host):
        self.tries += STEP
        self.holds = True

def members():
    return World.of(Member("a"), Member("b"))

safe = mutual_exclusion(members, holds="holds")
"""

SHOP = """
import asyncio
from happysim import World, always, program

stock = [1]

async def sell():
    if stock[0] > 0:
        await asyncio.sleep(1)
        stock[0] -= 1

async def main():
    tasks = [asyncio.create_task(sell()) for _ in range(2)]
    await asyncio.sleep(2)

def shop():
    return World.of(program("shop", main))

@always(shop)
def safe(world):
    return world["shop"].read(lambda: stock[0]) >= 0
"""


def warning_after(root, source, old, new, accepted=None):
    project = Project(root)
    project.write(source)
    with project.imported() as module:
        trace = replace(trace_of(check(module.safe)), accepted=accepted)
    project.change(old, new)
    with fresh_imports(root):
        replayed = replay(trace, root, Effort.FULL)
        assert not replayed.broken
        return warning_of(replayed)


@pytest.mark.parametrize("step", ["0", pytest.param("1", marks=pytest.mark.slow)])
def test_a_change_that_leaves_nothing_to_check_is_not_a_fix(tmp_path, step):
    source = LOCK.replace("STEP", step)
    assert "no node ever held the lock" in warning_after(tmp_path, source, "True", "False")
    assert not warning_after(tmp_path, source, "True", "self.name == 'a'")
    assert not warning_after(tmp_path, source, "True", "False", accepted=0)


def test_a_change_that_kills_the_tasks_is_not_a_fix(tmp_path):
    assert "NameError" in warning_after(tmp_path, SHOP, "sleep(1)", "sleep(delay)")
    assert not warning_after(tmp_path, SHOP, "stock[0] -= 1", "stock[0] -= stock[0] > 0")
