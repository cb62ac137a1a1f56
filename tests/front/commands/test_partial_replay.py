"""A replay that shows too little is no pass, until `shrink --update` renews its trace."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim.trace.file.storage import read
from properties.support.sizes import sized
from tests.support.json_output import document_of
from tests.support.project import Project
from tests.support.staged_commit import CHANGES, FIX, OTHER_SCENARIO, saved_trace

pytestmark = pytest.mark.usefixtures("short_replays")
# After this fix every saved step is still enabled.
NEVER_LEADS = "self.leads, self.log = True, reply.log", "self.log = reply.log"


def details(project: Project, path: Path) -> tuple[int, bool]:
    """Return the number of steps that a replay of `path` follows, and whether it has a doubt."""
    said = project.run("replay", str(path), "--json")
    (result,) = document_of(said.out)["results"]
    has_doubt = bool(result["verdict"].get("doubts"))
    assert said.code == (3 if has_doubt else 0)
    assert bool(result["details"]["warning"]) == has_doubt
    return result["details"]["followed_steps"], has_doubt


def test_a_fix_passes_although_it_prevents_a_saved_step(project: Project) -> None:
    path = saved_trace(project)
    project.edit("store.py", FIX)
    assert details(project, path) == (5, False)


def test_a_changed_scenario_is_no_pass_until_the_trace_accepts_as_few_steps(project) -> None:
    path = saved_trace(project)
    project.edit("store.py", FIX, OTHER_SCENARIO)
    said = project.run("replay", str(path))
    assert said.code == 3
    assert "doubt: the replay could follow only 5 of 6 steps" in said.flat
    assert "add `accept: 5 steps`" in said.flat
    project.edit(str(path), ("scenario:", "accept: 5 steps\nscenario:"))
    assert details(project, path) == (5, False)
    project.edit("store.py", ("        host.reply(Fenced(request.epoch, self.log))\n", ""))
    assert details(project, path) == (4, True)


@pytest.mark.slow
def test_accepting_hides_no_violation(project: Project) -> None:
    path = saved_trace(project)
    project.edit(str(path), ("scenario:", "accept: 0 steps\nscenario:"))
    project.edit("store.py", *CHANGES["a round trip"])
    assert project.run("replay", str(path)).code == 1


def test_a_bad_line_is_an_error(project: Project) -> None:
    path = saved_trace(project)
    project.edit(str(path), ("scenario:", "accept: yes\nscenario:"))
    said = project.run("replay", str(path))
    assert (said.code, "line 3: expected a number of steps" in said.err) == (2, True)


@pytest.mark.slow
def test_a_fix_that_is_followed_to_its_end_is_no_pass_until_it_is_recorded_again(
    project: Project,
) -> None:
    path = saved_trace(project)
    project.edit("store.py", NEVER_LEADS, *CHANGES["a round trip"])
    assert details(project, path) == (6, True)
    assert "nothing_is_lost is vacuous" in project.run("replay", str(path)).flat
    assert project.run("shrink", "--update", str(path)).code == 0
    (new,) = Path("traces").glob("*/*.trace")
    assert len(read(new).steps) == 8
    said = project.run("replay", str(new)).flat
    assert "though every state is as recorded" in said
    assert "doubt" not in said
    project.edit("store.py", NEVER_LEADS[::-1])
    assert project.run("replay", str(new)).code == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", sized([""], ["", "kept.trace"]))
def test_update_replaces_a_failing_trace(project: Project, name: str) -> None:
    path = saved_trace(project)
    path = path.rename(path.with_name(name or path.name))
    path.write_text(f"# Lost an entry.\n{path.read_text()}")
    project.edit("store.py", *CHANGES["a round trip"])
    assert project.run("shrink", "--update", str(path)).code == 0
    (new,) = Path("traces").glob("*/*.trace")
    assert (new == path) == bool(name)
    assert new.read_text().startswith("# Lost an entry.\nhappysim trace")
    assert "violated in 8 steps, as recorded" in project.run("replay", str(new)).flat


@pytest.mark.slow
def test_update_accepts_a_partial_pass_and_keeps_its_steps(project: Project) -> None:
    path = saved_trace(project)
    before = path.read_text()
    project.edit("store.py", FIX, OTHER_SCENARIO)
    for _ in range(2):
        assert project.run("shrink", "--update", str(path)).code == 0
        assert path.read_text() == before.replace("scenario:", "accept: 5 steps\nscenario:")
    assert read(path).is_as_saved
