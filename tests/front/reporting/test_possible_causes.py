"""A failure names the assumptions under which correct code may fail."""

from __future__ import annotations

import pytest

from happysim import check
from happysim.front.reporting import search_listener

HANDOVER = """
import os
from pathlib import Path
from happysim import World, program, quiescent

def write():
    Path("data/note").write_text("hello")

def read():
    return os.path.exists("{place}/note")

def pair():
    return World.of(program("writer", write, folder="data"), program("reader", read{folder}))

@quiescent(pair)
def is_handed_over(world):
    return world["reader"].result
"""
PIDS = """
import os
from happysim import Node, World, action, adopt, always

class Owner:
    pid = None

    def claim(self):
        self.pid = os.getpid()

class Worker(Node):
    impl: Owner = adopt(Owner())

    @action
    def claim(self, host):
        self.impl.claim()

def workers():
    return World.of(Worker("a"), Worker("b"))

@always(workers)
def differ(world):
    return world["a"].impl.pid is None or world["a"].impl.pid != world["b"].impl.pid
"""
PRIVATE = "note: programs name the same folder"


@pytest.mark.parametrize(
    ("model", "note"),
    [
        (HANDOVER.format(place="data", folder=', folder="data"'), PRIVATE),
        (HANDOVER.format(place="data", folder=""), PRIVATE),
        (PIDS, "note: all adopted objects had the same process id"),
    ],
    ids=["one folder", "the folder of another", "process ids"],
)
def test_a_check_and_a_replay_name_the_assumption_once(project, model, note):
    project.write("model.py", model)
    (project.root / "data").mkdir()
    for words in (["check", "model.py"], ["check", "model.py"], ["replay", ".happysim"]):
        said = project.run(*words)
        assert (said.code, said.flat.count(note)) == (1, 1)


def test_so_does_a_failure_that_is_drawn_while_the_search_goes_on(project, monkeypatch):
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    project.write("model.py", f"{PIDS}\nholds = always(workers)(lambda world: True)\n")
    said = project.run("check", "model.py", "--by", "uniform", "--runs", "200", "--workers", "1")
    assert said.flat.count("note: all adopted objects had the same process id") == 1


def test_so_does_the_verdict_on_an_exception_in_python(project):
    raises = PIDS.replace("self.pid = os.getpid()", "assert os.getpid() < 0")
    project.write("model.py", raises)
    with project.imported("model.py") as module:
        verdict = check(module.differ)
    assert "raised AssertionError" in verdict.reason
    assert "all adopted objects had the same process id" in verdict.notes


def test_folders_that_no_other_program_uses_are_not_blamed(project):
    project.write("model.py", HANDOVER.format(place="own", folder=', folder="own"'))
    said = project.run("check", "model.py")
    assert said.code == 1
    assert PRIVATE not in said.flat
