"""A search writes a checkpoint at every stop, and replaces only one that it has resumed."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from happysim import Node, World, action, always, bfs, check, explore
from happysim.errors import CheckpointError
from happysim.kernel.switch import VARIABLE
from happysim.search.checkpoint import Checkpointer
from tests.search.test_resume_changed_code import CHECKPOINTS, two_syncs
from tests.support.kernels import needs_native
from tests.support.project import Project

pytestmark = needs_native

MODEL = """
import os
from happysim import Node, World, action, always, bfs, explore

class Dial(Node):
    turns: int = 0

    @action(when=lambda self: self.turns < 9)
    def turn(self, host):
        self.turns += 1

def dials():
    return World.of(*(Dial(f"d{number}") for number in range(3)))

@always(dials)
def is_small(world):
    return world["d0"].turns <= 9

@always(dials)
def stands_still(world):
    return world["d0"].turns == 0
"""


class Dial(Node):
    turns: int = 0

    @action(when=lambda self: self.turns < 3)
    def turn(self, host):
        self.turns += 1


def dials(count=3):
    """Return a scenario with 4 ** count states, the deepest of which is 3 * count steps away."""
    return World.of(*(Dial(f"d{number}") for number in range(count)))


def files_here():
    return [path.name for path in Path().iterdir()]


def counts(report):
    return report.complete, report.worlds, report.steps, report.depth


# Each dial can turn in three of its four positions.
WHOLE = (True, 64, 3 * 48, 10)


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(VARIABLE, "native")
    return Project(tmp_path, capsys)


@pytest.mark.parametrize("limit", [1, 2, 3, 7, 20, 33, 63])
def test_a_search_resumes_from_its_limit_on_states_and_loses_none(limit):
    part = explore(dials, by=bfs(checkpoint="saved"), max_worlds=limit)
    assert (part.stopped, part.worlds, part.checkpoint) == ("worlds", limit, "saved")
    rest = explore(dials, by=bfs(resume="saved"))
    assert counts(rest) == WHOLE
    assert rest.checkpoint is None
    assert files_here() == ["saved"]


def test_a_violation_in_the_state_that_did_not_fit_is_found_after_resuming():
    @always(dials)
    def stands_still(world):
        return world["d1"].turns == 0

    assert check(stands_still, by=bfs(checkpoint="saved"), max_worlds=2).unknown
    assert len(check(stands_still, by=bfs(resume="saved")).schedule) == 1


def test_no_checkpoint_lacks_an_initial_state():
    def two_starts():
        return {"low": World.of(Dial("d")), "high": World.of(Dial("d", turns=3))}

    assert explore(two_starts, by=bfs(checkpoint="saved"), max_worlds=1).checkpoint is None
    assert files_here() == []


@pytest.mark.parametrize(("limit", "visited"), [(5, 20), (20, 20), (30, 30)])
def test_a_resumed_search_obeys_its_limit_on_states(limit, visited):
    explore(dials, by=bfs(checkpoint="saved"), max_worlds=20)
    report = explore(dials, by=bfs(resume="saved"), max_worlds=limit)
    assert (report.stopped, report.worlds) == ("worlds", visited)
    assert counts(explore(dials, by=bfs(resume="saved"))) == WHOLE


def test_a_search_goes_deeper_from_its_limit_on_depth():
    assert explore(dials, by=bfs(checkpoint="saved"), max_depth=3).checkpoint == "saved"
    for depth in (3, 6):
        resumed = explore(dials, by=bfs(resume="saved"), max_depth=depth)
        assert counts(resumed) == counts(explore(dials, by=bfs(), max_depth=depth))
    with pytest.raises(CheckpointError, match="max_depth: 6, and here 5"):
        explore(dials, by=bfs(resume="saved"), max_depth=5)
    assert counts(explore(dials, by=bfs(resume="saved"))) == WHOLE


def test_a_search_resumes_from_its_limit_on_memory():
    part = explore(lambda: dials(8), by=bfs(checkpoint="saved"), memory_mib=1)
    assert (part.stopped, part.checkpoint) == ("memory", "saved")


@pytest.mark.parametrize("resume", [None, "other"])
def test_a_checkpoint_that_was_not_resumed_stays(resume):
    first = bfs(checkpoint="saved")
    explore(dials, by=first, max_worlds=50)
    explore(dials, by=bfs(checkpoint="other"), max_worlds=5)
    before = Path("saved").read_bytes()
    again = first if resume is None else bfs(checkpoint="saved", resume=resume)
    with pytest.raises(CheckpointError, match="saved holds the checkpoint of an earlier search"):
        explore(dials, by=again, max_worlds=10)
    assert Path("saved").read_bytes() == before


def test_a_resumed_checkpoint_is_replaced_under_any_of_its_names():
    explore(dials, by=bfs(checkpoint="saved"), max_worlds=5)
    explore(dials, by=bfs(checkpoint=Path("saved").absolute(), resume="saved"), max_worlds=30)
    assert explore(dials, by=bfs(resume="saved"), max_worlds=1).worlds == 30
    assert files_here() == ["saved"]


def test_a_search_that_starts_over_leaves_the_resumed_checkpoint():
    old = CHECKPOINTS / "two_syncs.checkpoint"
    shutil.copy(old, "saved")
    prop = two_syncs.nothing_is_lost
    prop.scenario.renew()
    report = explore(prop.scenario, prop, by=bfs(resume="saved"), max_worlds=2)
    prop.scenario.renew()
    assert report.checkpoint == "saved.2"
    assert Path("saved").read_bytes() == old.read_bytes()


def test_a_file_that_another_process_writes_meanwhile_stays():
    def progress(_):
        Path("saved").write_text("of another search")
        raise KeyboardInterrupt

    def scenario():
        return dials(7)

    assert explore(scenario, by=bfs(checkpoint="saved"), progress=progress).checkpoint == "saved.2"
    assert Path("saved").read_text() == "of another search"
    assert explore(scenario, by=bfs(resume="saved.2")).worlds == 4**7


def test_an_interrupt_right_after_the_last_write_does_not_lose_it(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(Checkpointer, "written", interrupt)
        with pytest.raises(KeyboardInterrupt):
            explore(dials, by=bfs(checkpoint="saved"), max_worlds=20)
    assert explore(dials, by=bfs(resume="saved"), max_worlds=1).worlds == 20


def test_the_command_says_how_to_resume_and_that_works_after_a_violation(project):
    project.write("dials.py", MODEL)
    first = project.run("check", "dials.py", "--checkpoint", "my file", "--max-states", "100")
    assert first.code == 1
    assert "checkpoint: my file; continue the search with --resume " in first.out
    rest = project.run("check", "dials.py", "--resume", "my file")
    assert (rest.code, rest.err) == (1, "")
    assert "1,000 states" in rest.out
    assert "checkpoint:" not in rest.out


def test_the_json_document_names_the_checkpoint(project):
    project.write("dials.py", MODEL)
    done = project.run("check", "dials.py", "--checkpoint=saved", "--max-states=100", "--json")
    results = json.loads(done.out)["results"]
    assert {result["details"]["checkpoint"] for result in results} == {"saved"}


SIGNALLED = """
def progress(_):
    os.kill(os.getpid(), {number})

world = World.of(*(Dial(f"d{{number}}") for number in range(7)))
explore(world, by=bfs(checkpoint="saved"), progress=progress)
print("went on")
"""


@pytest.mark.slow
@pytest.mark.skipif(os.name != "posix", reason="needs signals")
@pytest.mark.parametrize("name", ["SIGTERM", "SIGHUP"])
def test_a_signal_ends_a_script_after_its_checkpoint_is_written(name):
    number = int(getattr(signal, name))
    done = subprocess.run(
        [sys.executable, "-c", MODEL + SIGNALLED.format(number=number)],
        capture_output=True,
        preexec_fn=lambda: signal.signal(number, signal.SIG_DFL),  # `nohup` ignores SIGHUP.
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (-number, b"", b"")
    assert files_here() == ["saved"]
