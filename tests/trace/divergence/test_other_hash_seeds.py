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
from happysim.search.schedule import Run
from happysim.spec.search_size import SearchSize, Unit
from happysim.trace.divergence import other_hash_seeds
from happysim.trace.divergence.other_hash_seeds import Outcome, digest_of, doubt_about
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.source_digest import SOURCE as SOURCE_PART
from happysim.trace.file.source_digest import source_digest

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
RUN = Run((), ())
SAME = Outcome(digest_of(RUN))
OTHER = Outcome("another run")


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
    assert "did not work" in doubt_about(trace, RUN, tmp_path)
    assert not doubt_about(replace(trace, source=trace.name), RUN, tmp_path)


@pytest.mark.slow
def test_a_replay_objects_only_if_the_hash_seed_hides_the_bug(tmp_path):
    python = partial(python_in, tmp_path)
    seeds = {python(each, "-c", "print(*{'a', 'b'})")[0]: each for each in "123456"}
    (tmp_path / "app.py").write_text(SOURCE.format("{'a', 'b'}"))
    python(seeds["b"], "-m", "happysim", "check", "app.py", "--save", "traces")
    (trace,) = tmp_path.rglob("*.trace")
    replay = seeds["a"], "-m", "happysim", "replay", str(trace)
    assert "Replay it with PYTHONHASHSEED=" in " ".join(python(*replay).split())

    # A harmless edit keeps the bug, also if the first other seed gives the set the same order.
    first = python("1", "-c", "print(*{'a', 'b'})")[0]
    edited = SOURCE.format("{'a', 'b'}" if first == "a" else "list({'a', 'b'})[::-1]")
    (tmp_path / "app.py").write_text(edited + "UNUSED = 1\n")
    said = python(seeds[first], *replay[1:])
    assert "Replay it with PYTHONHASHSEED=" in " ".join(said.split())
    assert "the code may depend on the order of a set" in " ".join(said.split())

    # The source does not show this set, as if a library had made it.
    hidden = edited.replace("{'a', 'b'}", "eval(\"{'a', 'b'}\")")
    (tmp_path / "app.py").write_text(hidden)
    assert "Replay it with PYTHONHASHSEED=" in " ".join(python(seeds[first], *replay[1:]).split())

    (tmp_path / "app.py").write_text(SOURCE.format("sorted({'a', 'b'})"))
    said = python(*replay)
    assert "no longer violated" in said
    assert "doubt:" not in said
    assert "more hash seeds" not in " ".join(said.split())


@pytest.mark.slow
@pytest.mark.parametrize(
    "update", [("happysim", "shrink", "--update"), ("pytest", "--happysim-update")], ids=" ".join
)
def test_an_update_keeps_a_trace_with_a_doubt_if_another_hash_seed_shows_its_bug(tmp_path, update):
    python = partial(python_in, tmp_path)
    seeds = {python(each, "-c", "print(*{'a', 'b'})")[0]: each for each in "123456"}
    source = SOURCE.format("itertools.chain({'a', 'b'}, itertools.count())")
    bounded = "import itertools, happysim\n@happysim.bounded(max_worlds=20)\ndef world"
    (tmp_path / "app.py").write_text(source.replace("def world", bounded))
    python(seeds["b"], "-m", "happysim", "check", "app.py", "--save", "traces")
    (trace,) = tmp_path.rglob("*.trace")
    # The replay has a doubt, because the scenario seems to have changed.
    text = re.sub(r"\bfaults \w+", "faults 0000", trace.read_text())
    trace.write_text(text)
    said = python(seeds["a"], "-m", *update, str(trace))
    assert [path.read_text() for path in tmp_path.rglob("*.trace")] == [text]
    assert "Replay it with PYTHONHASHSEED=" in " ".join(said.split())


def test_only_a_trace_with_the_header_is_in_doubt():
    assert "needs its test" in doubt_about(
        loads(TRACE.format("hash seeds: 6\ntest: 't'")), RUN, Path()
    )
    assert not doubt_about(loads(TRACE.format("test: 't'")), RUN, Path())


@pytest.mark.parametrize(
    ("first", "is_edited", "reason"),
    [
        (SAME, True, ""),
        (OTHER, True, "another hash seed gives another run"),
        (SAME, False, "its source files have not"),
        (SAME._replace(may_see_set_order=True), True, "the order of a set"),
    ],
)
def test_more_than_one_other_seed_needs_a_reason(monkeypatch, first, is_edited, reason):
    events = []

    def replayed(trace, root, seed, share):
        events.append(seed)
        return first

    monkeypatch.setattr(other_hash_seeds, "_replayed", replayed)
    monkeypatch.setenv("PYTHONHASHSEED", "1")
    trace = loads(TRACE.format("hash seeds: 3"))
    trace = replace(trace, setup={SOURCE_PART: "other" if is_edited else source_digest(trace)})
    assert not doubt_about(trace, RUN, Path(), events.append)
    if reason:
        assert f"{reason}; trying 2 more hash seeds" in events.pop(1)
    assert events == ([2, 3, 4] if reason else [2])


def test_the_header_is_a_count():
    assert "hash seeds: 6\n" in dumps(loads(TRACE.format("hash seeds: 6")))
    with pytest.raises(TraceError, match="line 4: `hash seeds` must be a number"):
        loads(TRACE.format("hash seeds: many"))


def doubt_after(monkeypatch, *results):
    """Return the doubt about a trace whose replays in new processes give or raise `results`."""

    def replayed(trace, root, seed, share):
        if isinstance(result := results[seed - 1], Exception):
            raise result
        return result

    monkeypatch.setattr(other_hash_seeds, "_replayed", replayed)
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    return doubt_about(loads(TRACE.format(f"hash seeds: {len(results)}")), RUN, Path())


def test_a_pass_is_in_doubt_unless_all_hash_seeds_give_one_run(monkeypatch):
    assert doubt_after(monkeypatch, OTHER, OTHER) == ""
    assert doubt_after(monkeypatch, OTHER, SAME).startswith("it depends on the hash seed")
    assert doubt_after(monkeypatch, OTHER, OSError()).endswith("did not work in a new process")
    with pytest.raises(TraceError, match=r"the bug is still there, .* PYTHONHASHSEED=2$"):
        doubt_after(monkeypatch, OTHER, Outcome("", fails=True), OTHER)


@pytest.mark.parametrize(
    ("code", "may_see_order"),
    [
        ("{1}", True),
        ("{x for x in y}", True),
        ("frozenset(y)", True),
        ("a.keys() - b", True),
        ("a & b.items()", True),
        ("not python (", True),
        ("self.peers = set()\nfor peer in node.peers: pass", True),
        ("a = set(x)\nb = a - c\nb.pop()", True),
        ("first, second = {x, y}", True),
        ("order += {x, y}", True),
        ("max({x, y}, key=len)", True),
        ("groups = defaultdict(set)", True),
        ("tags: set[str]\nlist(model.tags)", True),
        ("def f():\n    return {x, y}", True),
        ("self.seen = set()\nsend(getattr(self, 'seen'))", True),
        ("for name in sorted({x, y} | z): pass", False),
        ("s: set[str] = set()\ns.add(x)\ns |= t\nif s and x in s: print(len(s))", False),
        ("{1: 2}, a.values() + b, a.keys(), a.keys | b, f() - 1, a.set()", False),
    ],
)
def test_the_trace_of_a_test_is_in_doubt_only_if_the_code_may_see_the_order_of_a_set(
    code, may_see_order, monkeypatch
):
    sources = {"model": SourceFile(code.encode(), "model.py")}
    monkeypatch.setattr(other_hash_seeds, "loaded_sources", lambda: sources)
    trace = loads(TRACE.format("hash seeds: 6\ntest: 't'"))
    trace = replace(trace, search_size=SearchSize(5, Unit.RUNS))
    assert bool(doubt_about(trace, RUN, Path())) == may_see_order
