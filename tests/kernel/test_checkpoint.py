"""A search resumes from any interrupt with the same result, or explains why it cannot."""

from __future__ import annotations

import asyncio
import sys
import time
import zlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.models import two_phase
from happysim import Broken, Host, Node, Report, World, action, always, bfs, explore, quiescent
from happysim.content.prng import Random
from happysim.errors import CheckpointError, HappysimError
from happysim.front.cli import main
from happysim.kernel.contract import Plan
from happysim.kernel.switch import VARIABLE, kernel
from happysim.programs.program import program
from happysim.search.checkpoint import Checkpointer
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.property_checker import PropertyChecker
from happysim.search.strategies.bfs import Bfs
from happysim.worlds.tables.tables import Tables
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import (
    BOUNDS,
    Options,
    drawn,
    kernel_named,
    some_options,
    starts_of,
)
from tests.oracles.test_naive_agrees import Case, cases
from tests.support.kernels import needs_native
from tests.support.tables import slow_case

pytestmark = needs_native


@pytest.fixture
def _same_code(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the module digests, for which every checkpoint would read thousands of files."""
    monkeypatch.setattr("happysim.search.checkpoint.digests_of_modules", dict)


@pytest.fixture(name="kernel", scope="module", autouse=True)
def native_kernel() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, "native")
        yield


class Fuse:
    """Raises KeyboardInterrupt after `left` calls of `burn`."""

    left = -1

    def burn(self) -> None:
        self.left -= 1
        if self.left == 0:
            raise KeyboardInterrupt


FUSE = Fuse()


def outcome(case: Case, options: Options, by: Bfs) -> Any:
    """Return a search's results without its effort statistics, or None if it was interrupted."""

    def scenario() -> dict[str, World]:
        return starts_of(case, options.starts)

    @always(scenario)
    def fused(world: World) -> bool:
        FUSE.burn()
        return len(world["n1"].timers) < 9 and world["n2"].state < 9

    judged = [each.over(scenario) for each in options.properties(case)]
    try:
        report = explore(
            scenario,
            fused,
            *judged,
            by=by,
            max_depth=options.max_depth,
            history=options.history,
            within=BOUNDS[options.within],
            max_worlds=options.max_worlds,
            # Otherwise a search without a checkpoint would end at an exception, and others go on.
            past_exceptions=False,
        )
    except KeyboardInterrupt:
        return None
    except CheckpointError:
        raise
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    if report.stopped == "interrupt":
        return None
    verdicts = [
        (prop.name, str(each), getattr(each, "schedule", None), getattr(each, "start", None))
        for prop, each in report.verdicts.items()
    ]
    counts = report.worlds, report.steps, report.depth, report.complete, report.stopped
    return verdicts, counts, report.warnings


@pytest.mark.slow
@pytest.mark.usefixtures("_same_code")
def test_interrupts_anywhere_change_nothing(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    file = tmp_path / "search.checkpoint"
    run = Tables.effects_of

    def burning(self: Tables, *of: Any) -> Any:
        FUSE.burn()
        return run(self, *of)

    monkeypatch.setattr(Tables, "effects_of", burning)
    ways = st.sampled_from([{}, {"memory": "fingerprint"}, {"disk": tmp_path, "spill_mib": 1e-3}])

    @drawn(sized(10, 40))
    @given(cases(), some_options(), ways, st.lists(st.integers(1, 40), min_size=1, max_size=3))
    def resumed(case: Case, options: Options, how: Any, interrupts: list[int]) -> None:
        file.unlink(missing_ok=True)
        options = replace(options, depth_first=False)
        FUSE.left = -1
        # At a limit on states, a search with a checkpoint leaves its last state to the resumed one.
        whole = file if options.max_worlds else None
        wanted = outcome(case, options, bfs(how.get("memory", "exact"), checkpoint=whole))
        file.unlink(missing_ok=True)
        found = None
        for left in [*interrupts, -1]:
            FUSE.left = left
            since = {"resume" if file.exists() else "checkpoint": file}
            found = outcome(case, options, bfs(**how, **since))
            if found is not None:
                break
        assert found == wanted

    resumed()


class Flag(Node):
    is_set: bool = False

    @action(when=lambda self: not self.is_set)
    def raise_it(self, host: Host) -> None:
        self.is_set = True


def not_both(world: World) -> bool:
    return not (world["a"].is_set and world["b"].is_set)


@pytest.mark.slow
@pytest.mark.usefixtures("_same_code")
def test_an_out_of_bounds_step_is_not_counted_after_an_interrupt(tmp_path: Path) -> None:
    """The state was already checked via another parent, which the checkpoint does not record."""

    def found(left: int, by: Bfs) -> Report:
        @always(lambda: World.of(*map(Flag, "abc")))
        def fused(world: World) -> bool:
            FUSE.burn()
            return sum(world[name].is_set for name in "abc") < 3

        FUSE.left = left
        return explore(fused.scenario, fused, by=by, within=not_both)

    whole = found(-1, bfs())
    disk: Any = {"disk": tmp_path, "spill_mib": 1e-3}
    for left in range(2, whole.worlds + 1):  # each state is checked once
        file = tmp_path / f"{left}.checkpoint"
        assert found(left, bfs(checkpoint=file, **disk)).stopped == "interrupt"
        rest = found(-1, bfs(resume=file, **disk))
        assert (rest.worlds, rest.steps) == (whole.worlds, whole.steps), left


@pytest.mark.slow
@pytest.mark.parametrize("fingerprints", [False, True])
@pytest.mark.usefixtures("_same_code")
def test_an_interrupt_stops_at_the_same_point_on_any_number_of_threads(
    monkeypatch: pytest.MonkeyPatch, fingerprints: bool
) -> None:
    run = Tables.effects_of

    def burning(self: Tables, *of: Any) -> Any:
        FUSE.burn()
        return run(self, *of)

    monkeypatch.setattr(Tables, "effects_of", burning)

    def found(threads: int, left: int) -> Any:
        world = two_phase.messages(5)
        checker = PropertyChecker(world.tables, [], None, False)
        plan = Plan(fingerprints=fingerprints, threads=threads)
        FUSE.left = left
        with world.tables.using_up(False):
            made = kernel().explore(world.tables, [world.numbers], checker, plan)
        ways = [made.path(at) for at in range(0, made.worlds, 7)]
        return made.stopped, made.worlds, made.steps, made.waiting, ways

    for left in range(1, 390, sized(52, 13)):
        wanted = found(1, left)
        assert wanted[0] == "interrupt"
        assert found(3, left) == wanted


class Once(Node):
    """Makes one choice. One of the options leaves the bound `inside`."""

    went: int = 0

    @action(when=lambda self: self.went == 0)
    def go(self, host: Host) -> None:
        self.went = host.choose([1, 2, 9])


def inside(world: World) -> bool:
    FUSE.burn()
    return bool(world["a"].went < 9)


@pytest.mark.slow
@pytest.mark.parametrize("within", [inside, None], ids=["bounded", "not bounded"])
@pytest.mark.usefixtures("_same_code")
def test_an_interrupt_while_expanding_a_state_counts_no_step_twice(
    tmp_path: Path, within: Callable[[World], bool] | None
) -> None:
    def counts(by: Bfs) -> Any:
        world = World.of(*(Once(name) for name in "abc"))

        @always(world)
        def judged(world: World) -> bool:
            FUSE.burn()
            return [world[name].went for name in "abc"] != [2, 2, 2]

        try:
            report = explore(world, judged, by=by, within=within)
        except KeyboardInterrupt:
            return None
        found = str(report[judged]), report[judged].schedule if report[judged].broken else ()
        return report.worlds, report.steps, report.depth, found, report.stopped

    FUSE.left = -1
    wanted = counts(bfs())
    for left in range(1, 40)[:: sized(7, 1)]:
        file = tmp_path / f"{left}"
        FUSE.left = left
        counts(bfs(checkpoint=file))
        FUSE.left = -1
        if file.exists():
            assert counts(bfs(resume=file)) == wanted


class Fork(Node):
    """Chooses among three branches. Only the first has a further step."""

    went: int = 0

    @action(when=lambda self: self.went == 0)
    def go(self, host: Host) -> None:
        self.went = host.choose([1, 2, 3])

    @action(when=lambda self: self.went == 1)
    def go_on(self, host: Host) -> None:
        self.went = 4


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bounds", "said"),
    [
        ({"max_depth": 2}, "depth 2"),
        ({"within": lambda world: world["a"].went != 1}, "the state constraint"),
    ],
    ids=["depth", "within"],
)
@pytest.mark.usefixtures("_same_code")
def test_a_resumed_search_still_reports_that_bounds_excluded_states(
    tmp_path: Path, bounds: dict[str, Any], said: str
) -> None:
    def judged(by: Bfs) -> tuple[str | None, str, int]:
        @quiescent(World.of(Fork("a")))
        def ends(world: World) -> bool:
            FUSE.burn()
            return bool(world["a"].went < 9)

        report = explore(ends.scenario, ends, by=by, **bounds)
        return report.stopped, str(report[ends]), report.quiescent_worlds

    FUSE.left = -1
    wanted = judged(bfs())
    assert said in wanted[1]
    # The last terminal state is checked after every out-of-bounds state has been generated.
    FUSE.left = 2
    file = tmp_path / "search.checkpoint"
    assert judged(bfs(checkpoint=file))[0] == "interrupt"
    assert judged(bfs(resume=file)) == wanted


def interrupted_search(file: Path, resume: Path | None = None, **bounds: Any) -> Report:
    """Run a search that writes a checkpoint to `file`, and interrupt it after 3,000 states."""

    def stop(found: Any) -> None:
        if found.worlds > 3000:
            raise KeyboardInterrupt

    scenario = two_phase.managers_agree.over(two_phase.messages, managers=5)
    by = bfs(checkpoint=file, resume=resume)
    return explore(scenario.scenario, scenario, by=by, progress=stop, **bounds)


@pytest.mark.usefixtures("_same_code")
def test_a_resumed_search_has_the_counts_of_an_uninterrupted_one(tmp_path: Path) -> None:
    file = tmp_path / "search.checkpoint"
    part = interrupted_search(file)
    assert part.stopped == "interrupt"
    assert part.worlds < 8832
    prop = two_phase.managers_agree.over(two_phase.messages, managers=5)
    report = explore(prop.scenario, prop, by=bfs(resume=file))
    # Published: 8,832 states, depth 17; see tests/oracles/test_published_counts.py.
    assert (report.worlds, report.depth, report[prop].holds) == (8832, 17, True)
    assert sorted(tmp_path.iterdir()) == [file]


def cut(data: bytes) -> bytes:
    return data[:-100]


def flipped(data: bytes) -> bytes:
    return data[:-50] + bytes([data[-50] ^ 1]) + data[-49:]


def later_version(data: bytes) -> bytes:
    return data.replace(b"happysim checkpoint 2", b"happysim checkpoint 3", 1)


@pytest.mark.parametrize(
    ("damage", "said"),
    [
        (cut, "damaged, or the end of it is missing"),
        slow_case(flipped, "damaged, or the end of it is missing"),
        (later_version, "version 3; this happysim reads 1 and 2"),
        slow_case(lambda data: b"", "damaged"),
        (lambda data: b"a text\n" * 9, "not a happysim checkpoint"),
    ],
)
@pytest.mark.usefixtures("_same_code")
def test_a_damaged_file_is_rejected(
    tmp_path: Path, damage: Callable[[bytes], bytes], said: str
) -> None:
    file = tmp_path / "search.checkpoint"
    interrupted_search(file)
    file.write_bytes(damage(file.read_bytes()))
    with pytest.raises(CheckpointError, match=said):
        explore(two_phase.messages, by=bfs(resume=file))


def with_checksum(data: bytes) -> bytes:
    return data + zlib.crc32(data).to_bytes(4, "little")


@pytest.mark.slow
def test_a_corrupted_file_with_a_valid_checksum_does_not_crash(tmp_path: Path) -> None:
    flips = 90
    file, damaged = tmp_path / "search.checkpoint", tmp_path / "damaged"
    interrupted_search(file)
    whole = file.read_bytes()[:-4]
    start = 30 + int.from_bytes(whole[22:30], "little")
    draw, refused = Random(1, "damage"), 0
    for _ in range(flips):
        data = bytearray(whole)
        # Flip bits mostly at the start of the kernel's section: layout, cells and counts.
        span = len(data) - start if draw.below(4) == 0 else 2000
        data[start + draw.below(span)] ^= 1 << draw.below(8)
        damaged.write_bytes(with_checksum(bytes(data)))
        prop = two_phase.managers_agree.over(two_phase.messages, managers=5)
        try:
            _ = explore(prop.scenario, prop, by=bfs(resume=damaged), max_worlds=20_000)
        except (HappysimError, LookupError, OverflowError):
            refused += 1
    assert refused > flips / 3


@pytest.mark.slow
def test_an_inconsistent_checkpoint_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "search.checkpoint"
    interrupted_search(file)
    file.write_bytes(with_checksum(file.read_bytes()[:-12]))
    prop = two_phase.managers_agree.over(two_phase.messages, managers=5)
    with pytest.raises(CheckpointError, match="the checkpoint is inconsistent"):
        explore(prop.scenario, prop, by=bfs(resume=file))


def test_a_missing_file_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(CheckpointError, match="cannot be read: No such file"):
        explore(two_phase.messages, by=bfs(resume=tmp_path / "none"))


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"managers": 4}, "another search; scenario"),
        slow_case({"max_depth": 9}, "another search; max_depth: None, and here 9"),
        ({"memory": "fingerprint"}, "another search; memory"),
        slow_case({"within": lambda world: True}, "another search; within"),
    ],
)
@pytest.mark.usefixtures("_same_code")
def test_a_checkpoint_of_another_search_is_rejected(
    tmp_path: Path, options: dict[str, Any], said: str
) -> None:
    file = tmp_path / "search.checkpoint"
    interrupted_search(file)
    managers, memory = options.pop("managers", 5), options.pop("memory", "exact")
    prop = two_phase.managers_agree.over(two_phase.messages, managers=managers)
    with pytest.raises(CheckpointError, match=said):
        explore(prop.scenario, prop, by=bfs(memory, resume=file), **options)


PROTOCOL = """
from happysim import Host, Node, World, action, always

class Counter(Node):
    at: int = 0

    @action(when=lambda self: self.at < 40)
    def count(self, host: Host) -> None:
        self.at += {by}

def counters() -> World:
    return World.of(Counter("a"), Counter("b"), Counter("c"))

@always(counters)
def small(world: World) -> bool:
    return world["a"].at < 90
"""


@pytest.fixture
def protocol(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], Any]]:
    """Yield a function that writes an importable protocol file."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def made(by: str) -> Path:
        sys.modules.pop("counting_up", None)
        path = tmp_path / "counting_up.py"
        path.write_text(PROTOCOL.format(by=by))
        return path

    yield made
    sys.modules.pop("counting_up", None)


@pytest.mark.slow
def test_a_changed_handler_is_rejected_by_name(
    protocol: Callable[[str], Path],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # The file stays the same, but the environment variable that it reads changes.
    source = "int(__import__('os').environ['STEP'])"
    path = protocol(source)
    monkeypatch.setenv("STEP", "1")
    assert main(["check", str(path), "--checkpoint", "c", "--seconds", "0.0001"]) == 3
    protocol(source)
    monkeypatch.setenv("STEP", "2")
    assert main(["check", str(path), "--resume", "c"]) == 2
    assert "a behaves differently than when" in capsys.readouterr().err


@pytest.mark.slow
def test_the_command_line_resumes_from_a_checkpoint(
    protocol: Callable[[str], Path], capsys: pytest.CaptureFixture[str]
) -> None:
    path = protocol("1")
    assert main(["check", str(path), "--checkpoint", "c", "--seconds", "0.0001"]) == 3
    assert main(["check", str(path), "--resume", "c"]) == 0
    assert f"{41**3:,}" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize("slow", ["head", "written"])
@pytest.mark.usefixtures("_same_code")
def test_the_time_limit_does_not_interrupt_a_slow_checkpoint(slow, tmp_path, monkeypatch) -> None:
    real = getattr(Checkpointer, slow)

    def delayed(*arguments):
        time.sleep(0.5)  # Two polls of the watchdog.
        return real(*arguments)

    monkeypatch.setattr(Checkpointer, slow, delayed)
    monkeypatch.setattr("happysim.search.exhaustive.search._PATIENCE", 0.1)
    prop = two_phase.managers_agree.over(two_phase.messages, managers=6)
    report = explore(prop.scenario, prop, by=bfs(checkpoint=tmp_path / "c"), seconds=0.0001)
    assert (report.stopped, report.worlds > 0) == ("seconds", True)
    monkeypatch.setattr(Checkpointer, slow, real)
    assert explore(prop.scenario, prop, by=bfs(resume=tmp_path / "c")).worlds == 50_816


@pytest.mark.slow
@pytest.mark.parametrize("threads", [1, 3])
@pytest.mark.parametrize("is_on_disk", [False, True])
@pytest.mark.usefixtures("_same_code")
def test_a_chain_of_limits_on_states_gives_the_published_counts(
    threads, is_on_disk, tmp_path, monkeypatch
) -> None:
    plan = Exhaustive.plan
    monkeypatch.setattr(Exhaustive, "plan", lambda self: replace(plan(self), threads=threads))
    disk = {"disk": tmp_path, "spill_mib": 1e-3} if is_on_disk else {}
    file = tmp_path / "c"

    def search(by: Bfs, limit: int | None = None) -> Report:
        prop = two_phase.managers_agree.over(two_phase.messages, managers=5)
        return explore(prop.scenario, prop, by=by, max_worlds=limit)

    search(bfs(checkpoint=file, **disk), 10)
    for limit in range(11, 8832, sized(1471, 97)):
        assert search(bfs(resume=file, **disk), limit).worlds == limit
    rest = search(bfs(resume=file, **disk))
    assert (rest.worlds, rest.depth, rest.steps) == (8832, 17, search(bfs()).steps)


async def arrivals():
    order = []

    async def arrive(number):
        await asyncio.sleep(1)
        order.append(number)

    await asyncio.gather(*map(arrive, range(3)))
    return order


@pytest.mark.slow
@pytest.mark.usefixtures("_same_code")
def test_a_search_of_a_program_resumes_to_the_same_states(tmp_path: Path) -> None:
    file = tmp_path / "c"

    def search(by: Bfs) -> Report:
        @always(lambda: World.of(program("p", arrivals)))
        def fused(world: World) -> bool:
            FUSE.burn()
            return world["p"].result != ()

        return explore(fused.scenario, fused, by=by)

    whole = search(bfs())
    FUSE.left = 4
    first = search(bfs(checkpoint=file))
    assert (first.stopped, first.worlds < whole.worlds) == ("interrupt", True)
    resumed = search(bfs(resume=file))
    assert (resumed.stopped, resumed.worlds) == (None, whole.worlds)
    assert resumed.evaluations < whole.evaluations  # It did not start over.


PLACES = {
    "a folder that is missing": ("missing/c", "there is no folder .*missing"),
    "a folder in its place": ("folder", "a folder has that name"),
    "a file in place of the folder": ("file/c", "(Not a directory|there is no folder)"),
    "a device": ("/dev/null", "that is not a regular file"),
    "a name that is too long": ("c" * 300, "File name too long"),
}


@pytest.mark.parametrize(("place", "why"), PLACES.values(), ids=PLACES)
def test_an_unwritable_checkpoint_path_is_rejected_before_the_search(
    tmp_path: Path, place: str, why: str
) -> None:
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").write_text("whole")
    before = sorted(tmp_path.iterdir())
    asked = []

    @always(two_phase.messages(2))
    def counted(world: World) -> bool:
        asked.append(world)
        return True

    with pytest.raises(CheckpointError, match=f"no checkpoint can be written there: {why}"):
        explore(counted.scenario, counted, by=bfs(checkpoint=tmp_path / place))
    assert not asked
    assert sorted(tmp_path.iterdir()) == before


@pytest.mark.slow
def test_a_full_disk_is_reported_before_the_search_and_the_old_checkpoint_stays(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "search.checkpoint"
    interrupted_search(file)
    before = file.read_bytes()

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(Path, "write_bytes", full)
    with pytest.raises(CheckpointError, match="written there: No space left on device; name a"):
        interrupted_search(file, resume=file)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {file.name: before}


@pytest.mark.slow
def test_a_checkpoint_that_cannot_be_written_later_leaves_the_older_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    file = tmp_path / "search.checkpoint"
    interrupted_search(file)
    before = file.read_bytes()
    nowhere = tmp_path / "missing" / "draft"
    monkeypatch.setattr("happysim.search.checkpoint.destination.draft_for", lambda _: nowhere)
    interrupted_search(file, resume=file)
    assert "no checkpoint could be written: " in caplog.text
    assert file.read_bytes() == before


@pytest.mark.slow
@pytest.mark.usefixtures("_same_code")
def test_a_violation_found_before_the_interrupt_is_reported_after_resuming(tmp_path: Path) -> None:
    file = tmp_path / "search.checkpoint"
    world = two_phase.messages(5)

    @always(world)
    def nobody_prepares(world: Any) -> bool:
        return bool(world["rm2"].state != "prepared")

    def stop(found: Any) -> None:
        raise KeyboardInterrupt

    agree = two_phase.managers_agree.over(nobody_prepares.scenario)
    wanted = explore(agree.scenario, agree, nobody_prepares)
    by = bfs(checkpoint=file)
    part = explore(agree.scenario, agree, nobody_prepares, by=by, progress=stop)
    assert part[nobody_prepares].broken
    report = explore(agree.scenario, agree, nobody_prepares, by=bfs(resume=file))
    found, expected = report[nobody_prepares], wanted[nobody_prepares]
    assert isinstance(found, Broken)
    assert isinstance(expected, Broken)
    assert found.schedule == expected.schedule
    assert (report.worlds, report.steps) == (wanted.worlds, wanted.steps)


def test_the_reference_kernel_rejects_checkpoints(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(VARIABLE, "reference")
    with pytest.raises(Exception, match="only the native kernel writes and reads checkpoints"):
        explore(two_phase.messages, by=bfs(checkpoint=tmp_path / "c"))
    assert kernel_named("native")
