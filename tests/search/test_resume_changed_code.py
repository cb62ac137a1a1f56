"""A checkpoint resumes if the current code reproduces its results, and otherwise says why not."""

from __future__ import annotations

import importlib
import json
import shutil
import sys
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from happysim import Report, bfs, check, explore
from happysim.errors import CheckpointError
from happysim.kernel.switch import VARIABLE
from happysim.search import checkpoint
from happysim.search.strategies.bfs import Bfs
from tests.search.checkpoints import adding, promoting, stamping, two_syncs
from tests.support.kernels import needs_native

pytestmark = needs_native

CHECKPOINTS = Path(adding.__file__).parent
SOURCES = {
    "rules.py": "HIGHEST = 90\n",
    "counting_up.py": """
from happysim import Faults, Host, Node, World, action, always, ordered, step_always
from rules import HIGHEST

class Counter(Node):
    at: int = 0

    @action(when=lambda self: self.at < 20)
    def count(self, host: Host) -> None:
        self.at += 1

    @property
    def is_low(self) -> bool:
        return self.at < 50

FAULTS = Faults(partitions=1, splits=[["a"]])

def counters() -> dict[str, World]:
    return {"low": made(0), "high": made(2)}

def made(at: int) -> World:
    return World.of(Counter("a"), Counter("b", at), Counter("c"), faults=FAULTS)

def inside(world: World) -> bool:
    return world["c"].at < 15

@always(counters)
def a_is_low(world: World) -> bool:
    return world["a"].is_low

@always(counters)
def b_keeps_the_rules(world: World) -> bool:
    return world["b"].at < HIGHEST

@step_always(counters)
def c_grows(before: World, after: World) -> bool:
    return after["c"].at >= before["c"].at
""",
}


@pytest.fixture(name="kernel", scope="module", autouse=True)
def native_kernel() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, "native")
        yield


class Project:
    """A user's modules, which each search imports with their current source."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.checkpoint = folder / "search.checkpoint"
        for name, text in SOURCES.items():
            (folder / name).write_text(text)

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.folder / name).read_text()
        assert text.count(old) == 1
        (self.folder / name).write_text(text.replace(old, new))

    def search(self, by: Bfs | None = None, **bounds: Any) -> Report:
        for name in SOURCES:
            sys.modules.pop(name.removesuffix(".py"), None)
        importlib.invalidate_caches()
        made = importlib.import_module("counting_up")
        props = made.a_is_low, made.b_keeps_the_rules, made.c_grows
        return explore(made.counters, *props, by=by, within=made.inside, **bounds)

    def begin(self) -> int:
        """Search a few hundred states, and leave a checkpoint."""

        def stop(report: object) -> None:
            raise KeyboardInterrupt

        part = self.search(bfs(checkpoint=self.checkpoint), progress=stop)
        assert part.stopped == "interrupt"
        return part.worlds


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Project]:
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield Project(tmp_path)
    for name in SOURCES:
        sys.modules.pop(name.removesuffix(".py"), None)


def found(report: Report) -> Any:
    """Return the results in `report` without the effort statistics."""
    verdicts = [
        (prop.name, str(verdict), getattr(verdict, "schedule", None))
        for prop, verdict in report.verdicts.items()
    ]
    return verdicts, report.worlds, report.steps, report.depth, report.stopped


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new", "said"),
    [
        ("counting_up.py", "self.at += 1", "self.at += 2", "a behaves differently than when"),
        ("counting_up.py", "self.at < 20", "self.at < 5", "b behaves differently than when"),
        ("counting_up.py", "made(2)", "made(3)", "another search; first worlds"),
        (
            "counting_up.py",
            '"low": made(0), "high": made(2)',
            '"high": made(2), "low": made(0)',
            "first",
        ),
        ("counting_up.py", "faults=FAULTS", "faults=FAULTS, network=ordered()", "search; network"),
        (
            "counting_up.py",
            '[["a"]]',
            '[["b"]]',
            "the partitions of the scenario differ from those",
        ),
        ("counting_up.py", "self.at < 50", "self.at < 5", "a_is_low gives other results"),
        ("counting_up.py", '["a"].is_low', '["b"].is_low', "a_is_low gives other results"),
        ("rules.py", "90", "5", "b_keeps_the_rules gives other results"),
        ("counting_up.py", "].at >= ", "].at > ", "c_grows gives other results"),
        ("counting_up.py", '["c"].at < 15', '["c"].at < 5', "within gives other results"),
    ],
    ids=[
        "a handler",
        "a guard",
        "a first world",
        "the order of the first worlds",
        "the network",
        "the partitions",
        "a property of a node",
        "what a property reads",
        "a module that a property uses",
        "a property of steps",
        "the bound",
    ],
)
def test_a_change_that_affects_earlier_results_is_rejected(
    project: Project, name: str, old: str, new: str, said: str
) -> None:
    project.begin()
    project.edit(name, old, new)
    with pytest.raises(CheckpointError, match=said):
        project.search(bfs(resume=project.checkpoint))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        ("rules.py", "90", "90  # and no more"),
        ("rules.py", "90", "19"),
        ("counting_up.py", "self.at < 50", "self.at < 20"),
        ("counting_up.py", "self.at += 1", "self.at += 1 + (self.at == 17)"),
    ],
    ids=["a comment", "a rule broken later", "a property broken later", "a step not taken yet"],
)
def test_after_any_other_change_a_resumed_search_matches_a_new_one(
    project: Project, name: str, old: str, new: str
) -> None:
    project.begin()
    project.edit(name, old, new)
    resumed = project.search(bfs(resume=project.checkpoint))
    assert found(resumed) == found(project.search(bfs()))


def test_properties_are_reevaluated_only_if_some_source_has_changed(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    worlds = project.begin()
    copy = shutil.copy(project.checkpoint, project.folder / "copy")
    same = project.search(bfs(resume=project.checkpoint), max_worlds=worlds)
    digests = checkpoint.digests_of_modules

    def changed(known: dict[str, str]) -> dict[str, str]:
        return {**digests(known), "happysim.worlds.world": "of another text"}

    monkeypatch.setattr(checkpoint, "digests_of_modules", changed)
    again = project.search(bfs(resume=copy), max_worlds=worlds)
    assert found(again) == found(same)
    assert same.evaluations < 10 < again.evaluations


def resumed_copy(name: str, folder: Path) -> Report:
    """Copy the saved checkpoint `name` to `folder`, and resume the search from the copy."""
    file = shutil.copy(CHECKPOINTS / name, folder)
    return explore(adding.two_add, adding.never_too_much, adding.answers_grow, by=bfs(resume=file))


@pytest.mark.parametrize("name", ["version_1.checkpoint", "version_2.checkpoint"])
def test_checkpoints_of_older_versions_resume(tmp_path: Path, name: str) -> None:
    """A failure means that states are composed differently now: see `checkpoint/__init__.py`."""
    report = resumed_copy(name, tmp_path)
    assert (report.worlds, report.steps, report.depth) == (1020, 1862, 15)
    assert all(verdict.holds for verdict in report.verdicts.values())


def test_a_search_starts_over_from_a_checkpoint_that_lacks_crash_points(tmp_path: Path) -> None:
    file = shutil.copy(CHECKPOINTS / "two_syncs.checkpoint", tmp_path)
    verdict = check(two_syncs.nothing_is_lost, by=bfs(resume=file))
    assert verdict.broken
    assert any("the search started over" in note for note in verdict.notes)


def test_a_search_starts_over_from_a_checkpoint_with_the_old_monotonic_clock(tmp_path, monkeypatch):
    file = shutil.copy(CHECKPOINTS / "stamping.checkpoint", tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(stamping.Stamps, "stamp", lambda self: setattr(self, "count", 2))
        with pytest.raises(CheckpointError, match="behaves differently"):
            check(stamping.few_stamps, by=bfs(resume=file))
    stamping.few_stamps.scenario.renew()
    verdict = check(stamping.few_stamps, by=bfs(resume=file))
    assert verdict.holds
    assert any("monotonic clock" in note and "started over" in note for note in verdict.notes)


def test_a_search_starts_over_from_a_checkpoint_whose_objects_held_copies_of_globals(tmp_path):
    file = shutil.copy(CHECKPOINTS / "promoting.checkpoint", tmp_path)
    verdict = check(promoting.counts_little, by=bfs(resume=file))
    assert verdict.exhaustive
    assert any("from globals" in note and "started over" in note for note in verdict.notes)


def with_files(change: Callable[[dict[str, str]], None], to: Path) -> None:
    """Write the version 1 checkpoint to `to`, with `change` applied to its file digests."""
    data = (CHECKPOINTS / "version_1.checkpoint").read_bytes()[:-4]
    end = 30 + int.from_bytes(data[22:30], "little")
    head = json.loads(data[30:end])
    change(head["search"]["files"])
    text = json.dumps(head).encode()
    made = data[:22] + len(text).to_bytes(8, "little") + text + data[end:]
    to.write_bytes(made + zlib.crc32(made).to_bytes(4, "little"))


def test_a_version_1_checkpoint_resumes_if_the_users_source_is_unchanged(tmp_path: Path) -> None:
    file = tmp_path / "search.checkpoint"
    with_files(lambda files: files.update({adding.__name__: "of another text"}), file)
    with pytest.raises(CheckpointError, match="adding has changed since the checkpoint was writ"):
        resumed_copy(str(file), tmp_path / "copy")


def test_a_happysim_digest_recorded_under_a_users_module_name_is_ignored(
    tmp_path: Path,
) -> None:
    """Version 1 recorded such digests for `linearizable` and `together`."""
    file = tmp_path / "search.checkpoint"
    with_files(lambda files: files.update({adding.__name__: files["happysim.spec.property"]}), file)
    assert resumed_copy(str(file), tmp_path / "copy").complete
