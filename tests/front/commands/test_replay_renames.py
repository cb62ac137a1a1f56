"""Traces replay unedited after the renames that `happysim.toml` lists."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim.trace.file.renames import Renames
from happysim.trace.file.storage import read, saved
from happysim.trace.replay import replay
from tests.support.project import Project, fresh_imports

MODEL = """
from happysim import Node, World, action, always, message, on

@message
class Tick: ...

class Clock(Node):
    ticks: int = 0

    @action(when=lambda self: self.ticks < 2)
    def go(self, host):
        host.send(self.name, Tick())
        self.ticks += 1

    @on(Tick)
    def tick(self, host, sender, tick): ...

class Hasty(Clock):
    def tick(self, host, sender, tick):
        self.ticks = 9

def one(kind=Clock):
    return World.of(kind("a"))

@always(one, kind=Hasty)
def slow(world):
    return world["a"].ticks < 9
"""
RENAMED = MODEL.replace("Hasty", "Skips").replace("one", "single").replace("slow", "bounded")
TABLE = """
[renames]
"properties.clock" = "properties.timer"
"properties.timer" = "properties.time.safety"
"properties.clock:slow" = ":steady"
"properties.timer:steady" = "properties.time.safety:bounded"
"properties.time.safety:one" = ":single"
"properties.time.safety:Hasty" = ":Skips"
"""


@pytest.fixture
def old_trace(project: Project) -> Path:
    """A trace whose module, property, scenario and class have all been renamed since."""
    project.write("properties/clock.py", MODEL)
    path = project.trace("properties/clock.py")
    (project.root / "properties" / "clock.py").unlink()
    project.write("properties/time/safety.py", RENAMED)
    return path


@pytest.mark.slow
def test_a_trace_replays_after_a_chain_of_renames(project: Project, old_trace: Path) -> None:
    said = project.run("replay", str(old_trace))
    assert said.code == 2
    assert "there is no module properties.clock" in said.err
    assert "[renames] in happysim.toml" in said.err
    project.write("happysim.toml", TABLE)
    said = project.run("replay", str(old_trace))
    assert (said.code, said.err) == (1, "")
    assert "bounded is violated in 2 steps, as recorded" in said.out
    with fresh_imports(project.root):
        replayed = replay(read(old_trace), project.root)
    assert replayed.broken
    assert replayed.as_recorded
    assert replayed.trace.is_as_saved


def test_a_raising_handler_follows_its_scenario_into_another_module(project: Project) -> None:
    raising = MODEL.replace("self.ticks = 9", "raise ValueError")
    project.write("properties/clock.py", raising)
    path = project.trace("properties/clock.py")
    assert read(path).prop == "properties.clock:no_handler_raises"
    project.write("properties/clock.py", "import happysim")
    project.write("properties/moved.py", raising)
    entries = [f'"properties.clock:{name}" = "properties.moved:"' for name in ("one", "Hasty")]
    project.write("happysim.toml", "\n".join(["[renames]", *entries]))
    said = project.run("replay", str(path))
    assert said.code == 1
    assert "as recorded" in said.out


def test_an_old_name_that_is_in_use_again_is_an_error(project: Project, old_trace: Path) -> None:
    project.write("happysim.toml", TABLE)
    project.write("properties/clock.py", "from properties.time.safety import bounded as slow")
    assert project.run("replay", str(old_trace)).code == 1
    project.write("properties/clock.py", MODEL)
    said = project.run("replay", str(old_trace))
    assert said.code == 2
    assert "renames properties.clock:slow, but a property of that name exists" in said.err


@pytest.mark.parametrize(
    ("entry", "error"),
    [
        ('"properties.clock" = "antigravity"', "there is no module antigravity"),
        ('"properties.clock" = "script"', "script was not imported, because it defines no"),
        ('"properties.clock" = "properties.time.safety"', "no longer has a property 'slow'"),
    ],
)
def test_new_names_are_checked_like_those_in_a_trace(
    project: Project, old_trace: Path, entry: str, error: str
) -> None:
    project.write("script.py", "open('ran', 'w').close()")
    project.write("happysim.toml", f"[renames]\n{entry}")
    said = project.run("replay", str(old_trace))
    assert said.code == 2
    assert error in said.err
    assert "(happysim.toml renames properties.clock:slow to " in said.err
    assert not (project.root / "ran").exists()


def test_the_table_may_have_a_file_of_its_own(project: Project, old_trace: Path) -> None:
    project.write("happysim.toml", 'renames = "properties/old.toml"')
    project.write("properties/old.toml", TABLE)
    assert "as recorded" in project.run("replay", str(old_trace)).out
    project.write("properties/old.toml", "[renames]\na = 'a'")
    assert "old.toml, [renames]: these entries" in project.run("replay", str(old_trace)).err
    project.write("properties/old.toml", TABLE.replace("[renames]", ""))
    assert "old.toml: write `[renames]`" in project.run("replay", str(old_trace)).err


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("[renames", "is not valid TOML"),
        ("[rename]", "unknown setting 'rename'"),
        ("renames = 3", "write `[renames]`"),
        ("renames = 'old.toml'", "`renames` names 'old.toml', which is not a file"),
        ("traces_by_package = 'properties'", "must be a list"),
        ("[renames]\ntraces_by_package = []", "move `traces_by_package` above"),
        ("[renames]\na.b = 'c'", "put the key that starts with a in quotes"),
        ("[renames]\n'a/b' = 'c'", "'a/b' is not"),
        ("[renames]\na = 'b:c'", 'the new name of a must be "module", not'),
        ("[renames]\na = '../b'", 'the new name of a must be "module", not'),
        ("[renames]\n'a:x' = 'y'", 'the new name of a:x must be "module:name"'),
        ("[renames]\n'a:x' = 1", "not 1"),
        ("[renames]\na = 'a'", "cycle: a -> a;"),
        ("[renames]\na = 'b'\nb = 'c'\nc = 'b'", "cycle: b -> c -> b;"),
        ("[renames]\na = 'b'\n'b:x' = 'a:'", "cycle: b:x -> a -> b:x;"),
        ("[renames]\n'a:x' = ':x.y'", "cycle: a:x -> a:x;"),
    ],
)
def test_a_malformed_table_is_an_error(project: Project, text: str, error: str) -> None:
    header = "happysim trace 2\nproperty: p:q\nscenario: p:s\n"
    project.write("t.trace", f"{header}\nworld ?\nend\n")
    project.write("happysim.toml", text)
    said = project.run("replay", "t.trace")
    assert said.code == 2
    assert "happysim.toml" in said.err
    assert error in said.err


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("a:z", "b:z"),
        ("a.sub:z", "a.sub:z"),
        ("a:suite.safe[3_nodes]", "b:mine.safe[3_nodes]"),
        ("a:suite.old[3_nodes]", "b:mine.new[3_nodes]"),
        ("a:suites", "b:suites"),
        ("c:x.y", "c:x"),
    ],
)
def test_a_key_matches_whole_names_and_their_members(old: str, new: str) -> None:
    table = Renames({"a": "b", "b:suite": ":mine", "b:mine.old": ":mine.new", "c:x.y": ":x"}, "")
    assert table.current(old) == new
    assert (old in table.former(new)) == (old != new)


def test_traces_go_to_the_folder_of_a_package_only_on_request(
    project: Project, old_trace: Path
) -> None:
    check = "check", "properties/time/safety.py", "--save"
    assert "saved: traces/safety/bounded--" in project.run(*check, "traces").out
    project.write("happysim.toml", f'traces_by_package = ["properties"]\n{TABLE}')
    # In the same folder, the failure would keep the trace that it has been replayed from.
    assert "saved: new/time/bounded--" in project.run(*check, "new").out
    (project.root / "new/time").rename(project.root / "traces/time")
    with project.imported("properties/time/safety.py"):
        found = saved("properties.time.safety:bounded", project.root / "traces")
    assert [path.parent.name for path in found] == ["clock", "safety", "time"]
