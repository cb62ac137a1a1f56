"""A search on an executor gives the reference kernel's results, with any number of workers."""

from concurrent.futures import Executor, Future, ThreadPoolExecutor
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.models.two_phase import managers_agree, messages
from happysim import ClusterError, ScenarioError, bfs, check, explore, reachable
from happysim.cluster import search, tasks
from happysim.kernel.switch import VARIABLE
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import drawn, on, some_options
from tests.oracles.test_naive_agrees import cases
from tests.support.kernels import needs_native

pytestmark = needs_native


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setenv(VARIABLE, "native")
    monkeypatch.setattr(search, "PIECE_WORLDS", 3)


class AtOnce(Executor):
    """Runs each task at submission. The hook `before` can inject a failure."""

    def __init__(self, workers=2, before=lambda *call: None):
        self._max_workers, self.before = workers, before

    def submit(self, run, version, *call):
        if call != (int,):  # The empty task that shows whether an executor works.
            self.before(*call)
        future = Future()
        future.set_result(run(version, *call))
        return future


@pytest.mark.slow
def test_it_agrees_with_the_reference_on_random_protocols(monkeypatch):
    @drawn(sized(5, 35))
    @given(cases(), some_options(), st.integers(1, 3), st.integers(1, 4))
    def agrees(case, options, workers, piece):
        monkeypatch.setattr(search, "PIECE_WORLDS", piece)
        wanted = on("reference", monkeypatch, case, options, bfs())
        found = on("native", monkeypatch, case, options, bfs(executor=AtOnce(workers)))
        # Handler calls may differ, because a whole round is expanded even if the search ends in it.
        assert (found[:2], found[2][2], found[3]) == (wanted[:2], wanted[2][2], wanted[3])

    agrees()


def outcome_of(*properties, by, **bounds):
    report = explore(messages, *properties, by=by, **bounds)
    verdicts = [(str(each), getattr(each, "schedule", None)) for each in report.verdicts.values()]
    return report.worlds, report.steps, report.depth, report.stopped, verdicts


@reachable(messages)
def two_commit(world):
    return sum(each.state == "committed" for each in world.nodes()) == 3


@pytest.mark.slow
@pytest.mark.parametrize("max_worlds", [None, 100])
@pytest.mark.parametrize(
    "within",
    [None, lambda world: len(world.in_flight) != 5, lambda world: len(world.choices()) != 2],
)
@pytest.mark.parametrize("prop", sized([two_commit], [managers_agree, two_commit]))
def test_it_stops_at_the_same_state_as_a_local_search(prop, within, max_worlds):
    bounds = {"within": within, "max_worlds": max_worlds}
    assert outcome_of(prop, by=bfs(executor=AtOnce()), **bounds) == outcome_of(
        prop, by=bfs(), **bounds
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "harm",
    [lambda task, job, *_: tasks.forget(job.folder), lambda task, *given: task(*given)],
    ids=["memory is lost", "it is done twice"],
)
def test_any_task_can_be_done_by_a_new_worker_or_again(harm):
    both = managers_agree, two_commit
    assert outcome_of(*both, by=bfs(executor=AtOnce(3, harm))) == outcome_of(*both, by=bfs())


@pytest.mark.slow
def test_threads_search_without_dead_messages_and_leave_no_file(tmp_path):
    with ThreadPoolExecutor(3) as pool:
        found = outcome_of(managers_agree, by=bfs(executor=pool, disk=tmp_path, reduce=True))
    assert found == outcome_of(managers_agree, by=bfs(reduce=True))
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_fingerprints_report_their_collision_probability():
    worlds = outcome_of(by=bfs())[0]
    said = str(check(managers_agree, by=bfs("fingerprint", executor=AtOnce())))
    assert f"96-bit fingerprints ({worlds} states, collision " in said
    assert f"{worlds**2 / 2**97:.1e}" in said


@pytest.mark.parametrize("damage", [lambda data: bytes(len(data)), lambda data: data[:-1]])
def test_a_damaged_file_gives_unknown(damage):
    def harm(task, job, *given):
        for path in job.folder.glob("requests.3.0") if task is tasks.take else ():
            path.write_bytes(damage(path.read_bytes()))

    verdict = check(managers_agree, by=bfs(executor=AtOnce(2, harm)))
    assert verdict.unknown
    assert "its checksum does not match" in verdict.reason


def test_a_worker_out_of_memory_ends_it(monkeypatch):
    monkeypatch.setattr(tasks, "used_mib", lambda: 2e6)
    verdict = check(managers_agree, by=bfs(executor=AtOnce()), memory_mib=1e6)
    assert "a worker uses 2,000,000 MiB" in verdict.reason


def test_a_folder_that_a_worker_does_not_see_is_named(tmp_path):
    def elsewhere(task, job, *given):
        task(replace(job, folder=tmp_path / "not mounted"), *given)

    with pytest.raises(ClusterError, match=r"use bfs\(disk=FOLDER\)"):
        check(managers_agree, by=bfs(executor=AtOnce(1, elsewhere)))


def test_known_limit_no_symmetry_and_no_checkpoints():
    with pytest.raises(ScenarioError, match="symmetry=False"):
        explore(messages(symmetric=True), by=bfs(executor=AtOnce()))
    with pytest.raises(ScenarioError, match="takes no checkpoint"):
        bfs(checkpoint="file", executor=AtOnce())
