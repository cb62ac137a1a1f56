"""A trace of programs does not pass cleanly only because the hash seed differs."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from happysim.sandbox.loaded_sources import SourceFile
from happysim.spec.search_size import SearchSize, Unit
from happysim.trace.divergence import other_hash_seeds
from happysim.trace.divergence.other_hash_seeds import doubt_about
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads

SOURCE = """
import asyncio
from happysim import World, always, program

async def main():
    for name in {}:
        await asyncio.sleep(1)
        seen.append(name)

seen = []

def world():
    return World.of(program("app", main))

@always(world)
def starts_with_a(world):
    return list(world["app"].globals.seen)[:1] != ["b"]
"""
RECEIVER = """
from happysim import Node, World, always, message, on

@message
class Segment:
    data: str

class Receiver(Node):
    @on(Segment)
    def receive(self, host, sender, segment): ...

def s():
    return World.of(Receiver("a"))

p = always(s)(lambda world: True)
"""
TRACE = "happysim trace 2\nproperty: m:p\nscenario: m:s\n{}\n\nworld ?\nend\n"


def python_in(folder, seed, *arguments):
    env = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": os.pathsep.join(sys.path)}
    env["PYTHONDONTWRITEBYTECODE"] = "1"
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


@pytest.mark.slow
def test_the_new_process_does_not_take_a_saved_trace_for_an_edited_one(tmp_path):
    (tmp_path / "m.py").write_text(RECEIVER)
    # In an edited file, a message that cannot be parsed is an error.
    step = "deliver a -> a Segment(data=<1 get calls ((), {})>) @ ?\n"
    trace = loads(TRACE.format("hash seeds: 1").replace("end\n", f"{step}end\n"))
    assert "did not work" in doubt_about(trace, tmp_path)
    assert not doubt_about(replace(trace, source=trace.name), tmp_path)


@pytest.mark.slow
def test_a_replay_warns_only_if_the_hash_seed_hides_the_bug(tmp_path):
    python = partial(python_in, tmp_path)
    seeds = {python(each, "-c", "print(*{'a', 'b'})")[0]: each for each in "123456"}
    (tmp_path / "app.py").write_text(SOURCE.format("{'a', 'b'}"))
    python(seeds["b"], "-m", "happysim", "check", "app.py", "--save", "traces")
    (trace,) = tmp_path.rglob("*.trace")
    replay = seeds["a"], "-m", "happysim", "replay", str(trace)
    assert "Replay it with PYTHONHASHSEED=" in " ".join(python(*replay).split())

    (tmp_path / "app.py").write_text(SOURCE.format("sorted({'a', 'b'})"))
    trace.write_text(trace.read_text().replace("hash seeds: 6", "hash seeds: 2"))
    said = python(*replay)
    assert "no longer violated" in said
    assert "warning" not in said


@pytest.mark.slow
@pytest.mark.parametrize(
    "update", [("happysim", "shrink", "--update"), ("pytest", "--happysim-update")], ids=" ".join
)
def test_an_update_keeps_a_trace_that_warns_if_another_hash_seed_shows_its_bug(tmp_path, update):
    python = partial(python_in, tmp_path)
    seeds = {python(each, "-c", "print(*{'a', 'b'})")[0]: each for each in "123456"}
    source = SOURCE.format("itertools.chain({'a', 'b'}, itertools.count())")
    bounded = "import itertools, happysim\n@happysim.bounded(max_worlds=20)\ndef world"
    (tmp_path / "app.py").write_text(source.replace("def world", bounded))
    python(seeds["b"], "-m", "happysim", "check", "app.py", "--save", "traces")
    (trace,) = tmp_path.rglob("*.trace")
    # The replay warns, because it searches less than the check that found the bug.
    text = re.sub("search: .*", "search: 900 jobs", trace.read_text())
    trace.write_text(text)
    said = python(seeds["a"], "-m", *update, str(trace))
    assert [path.read_text() for path in tmp_path.rglob("*.trace")] == [text]
    assert "Replay it with PYTHONHASHSEED=" in " ".join(said.split())


def test_only_a_trace_with_the_header_is_in_doubt():
    assert "needs its test" in doubt_about(loads(TRACE.format("hash seeds: 6\ntest: 't'")), Path())
    assert not doubt_about(loads(TRACE.format("test: 't'")), Path())


def test_the_new_processes_are_announced_before_they_start(monkeypatch):
    events = []
    monkeypatch.setattr(
        other_hash_seeds, "_replayed", lambda trace, root, seed: events.append(seed)
    )
    doubt_about(loads(TRACE.format("hash seeds: 2")), Path(), events.append)
    assert "trying 2 other hash seeds" in events[0]
    assert events[1:] == [1, 2]


def test_the_header_is_a_count():
    assert "hash seeds: 6\n" in dumps(loads(TRACE.format("hash seeds: 6")))
    with pytest.raises(TraceError, match="line 4: `hash seeds` must be a number"):
        loads(TRACE.format("hash seeds: many"))


def doubt_after(monkeypatch, *results):
    """Return the doubt about a trace whose replays in new processes give or raise `results`."""

    def replayed(trace, root, seed):
        if isinstance(result := results[seed - 1], Exception):
            raise result
        return result

    monkeypatch.setattr(other_hash_seeds, "_replayed", replayed)
    return doubt_about(loads(TRACE.format(f"hash seeds: {len(results)}")), Path())


def test_a_pass_is_in_doubt_unless_all_hash_seeds_give_one_run(monkeypatch):
    assert doubt_after(monkeypatch, b"one", b"one") == ""
    assert doubt_after(monkeypatch, b"one", b"other").startswith("it depends on the hash seed")
    assert doubt_after(monkeypatch, b"one", OSError()).endswith("did not work in a new process")
    with pytest.raises(TraceError, match=r"the bug is still there, .* PYTHONHASHSEED=2$"):
        doubt_after(monkeypatch, b"one", b"fails", b"one")


@pytest.mark.parametrize(
    ("code", "makes_set"),
    [
        ("{1}", True),
        ("{x for x in y}", True),
        ("frozenset(y)", True),
        ("a.keys() - b", True),
        ("a & b.items()", True),
        ("not python (", True),
        ("{1: 2}, a.values() + b, a.keys(), a.keys | b, f() - 1, a.set()", False),
    ],
)
def test_the_trace_of_a_test_is_in_doubt_only_if_the_project_makes_a_set(
    code, makes_set, monkeypatch
):
    sources = {"model": SourceFile(code.encode(), "model.py")}
    monkeypatch.setattr(other_hash_seeds, "loaded_sources", lambda: sources)
    trace = loads(TRACE.format("hash seeds: 6\ntest: 't'"))
    trace = replace(trace, search_size=SearchSize(5, Unit.RUNS))
    assert bool(doubt_about(trace, Path())) == makes_set
