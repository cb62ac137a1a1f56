"""The table of the general suites: which scenarios each style gets, and the faults that last."""

import asyncio
import json
import random

import pytest

from happysim import Faults, Node, Timing, check, guided, program, rpc, simulated, suites
from happysim.front.cli import main
from happysim.model.network import causal
from happysim.suites.implementations.options import Style
from happysim.suites.implementations.scenarios import ROWS
from tests.support.tables import slow_case

slow = pytest.mark.slow
NO_DISK = Faults(crashes=1, restarts=0)


class Fixed(Node):
    """Nobody ever takes over from n2."""

    leads: bool = False

    def on_start(self, host):
        self.leads = self.name == "n2"


class Bully:
    """It leads if no server with a lower name answers, and says so `terms` times at most."""

    leads, term = False, 0

    async def run(self, name, peers, terms=1000, heeds_n1=False):
        rpc.serve(self)
        while True:
            answers = [await self.answers(each) for each in peers if each < name]
            is_first = not any(answers) and not (heeds_n1 and name != "n1")
            self.term += is_first and not self.leads
            self.leads = is_first and self.term <= terms
            await asyncio.sleep(1)

    async def answers(self, peer):
        try:
            return await rpc.call(peer, "ping", timeout=0.5)
        except (TimeoutError, OSError):
            return False

    def ping(self):
        return True


def bullies(*arguments, **options):
    def factory(name, peers):
        return program(name, Bully(), name, peers, *arguments)

    return suites.leader_election(factory, leads="app.leads", **options)


def fixed(**options):
    return suites.leader_election(Fixed, leads="leads", **options)


def scenarios(suite):
    return {each.name.partition("[")[2][:-1] for each in suite}


def log_in(style, **options):
    options |= {
        Style.CAUSAL_NODES: {"network": causal()},
        Style.NODES_WITH_TIMING: {"timing": Timing()},
        Style.TIMED_NODES: {"timed": True},
        Style.TIMED_PROGRAMS: {"timed": True},
    }.get(style, {})
    is_program = style in (Style.PROGRAMS, Style.TIMED_PROGRAMS)
    factory = (lambda name, peers: program(name, Impatient())) if is_program else Fixed
    accessors = dict.fromkeys(("committed", "term", "leads", "log"), "unread")
    return suites.replicated_log(factory, request=str, **accessors, **options)


@pytest.mark.slow
@pytest.mark.parametrize("style", Style)
def test_a_scenario_of_nodes_is_either_checked_or_named_in_every_style(style):
    wanted = scenarios(log_in(Style.NODES, progress_under_cuts=True))
    suite = log_in(style, progress_under_cuts=True)
    groups = {row.name.format(size=3): row.group for row in ROWS}
    # Timed nodes must recover from transient faults at the end of each run of `random_faults`.
    wanted -= {"transient_faults"} if style is Style.TIMED_NODES else set()
    for name in wanted:
        assert (name in scenarios(suite)) != ((groups[name] or name) in suite.left_out), name
    assert scenarios(suite) <= {row.name.format(size=3) for row in ROWS if style in row.builds}
    assert ("never_stuck" in suite.left_out) == (style is Style.CAUSAL_NODES)


@pytest.mark.parametrize(
    ("make", "name", "needs"),
    [
        (bullies, "3_nodes_first_elections", None),
        (lambda: log_in(Style.PROGRAMS), "3_nodes_interrupted", "nodes or connected objects"),
        (lambda: log_in(Style.TIMED_PROGRAMS), "3_nodes", "timed=False"),
        (lambda: log_in(Style.TIMED_PROGRAMS), "3_nodes_interrupted", "nodes or connected"),
        (lambda: bullies(faults=Faults(crashes=1)), "permanent_crashes", "more crashes than"),
        (lambda: bullies(faults=NO_DISK), "leader_changes", "partitions or crashes that end"),
        (lambda: bullies(faults=Faults(cuts=1, mends=0), term="t"), "never_stuck", "can all end"),
        (lambda: bullies(faults=NO_DISK, progress_under_cuts=True), "permanent_cuts", "more cuts"),
        (lambda: fixed(nodes=2, progress_under_cuts=True), "permanent_cuts", "nodes=3"),
        (lambda: log_in(Style.NODES, faults=Faults(crashes=2, restarts=0)), "given_faults", "up"),
        (lambda: fixed(faults=NO_DISK), "permanent_crashes", None),
        (lambda: fixed(timed=True, timing=Timing()), "timed=True", "no timing="),
    ],
)
def test_what_does_not_apply_is_named_with_the_reason(make, name, needs):
    suite = make()
    assert name not in scenarios(suite)
    assert needs in suite.left_out[name] if needs else name not in suite.left_out


def test_the_command_names_what_is_left_out_in_one_line_and_in_json(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    suite = "fixed(timed=True, term=lambda node: 1, nodes=2).single_leader_per_term"
    (tmp_path / "one_leader.py").write_text(f"from {__name__} import fixed\nsuite = {suite}\n")
    assert main(["check", "one_leader.py", "--runs", "1", "--json"]) == 3  # n2 is its founder.
    out, err = capsys.readouterr()
    assert json.loads(out)["results"][0]["details"]["left_out"]["2_nodes"] == "timed=False"
    assert "2_nodes, 2_nodes_crashes, " in err
    assert err.count("timed=False") == 1


@pytest.mark.parametrize(
    "make",
    [
        lambda: fixed(timed=True),
        lambda: fixed(timed=True, faults=NO_DISK),
        lambda: fixed(timing=Timing(latency=(0, 0.05), loses=False)),
        slow_case(lambda: bullies(1000, True)),
        slow_case(lambda: bullies(1000, True, faults=NO_DISK)),
    ],
)
def test_a_dead_leader_that_is_never_replaced_is_caught(make):
    assert check(make()["never_stuck[permanent_crashes]"]).broken


@pytest.mark.slow
def test_a_server_that_may_not_crash_does_not():
    faults = Faults(crashes=1, restarts=0, crashable=["n1", "n3"])
    assert not check(fixed(timed=True, faults=faults).never_stuck).broken


@slow
def test_a_server_that_leads_only_once_needs_changes_of_leader():
    assert check(bullies(1)["never_stuck[leader_changes]"]).broken
    assert not check(bullies(1)["never_stuck[permanent_crashes]"]).broken


@slow
@pytest.mark.parametrize("name", ["permanent_crashes", "permanent_cuts", "leader_changes"])
def test_an_election_that_replaces_its_leader_passes(name):
    assert not check(bullies(progress_under_cuts=True)[f"never_stuck[{name}]"]).broken


class Unanimous(Bully):
    """It leads only while it reaches all others."""

    async def run(self, name, peers):
        rpc.serve(self)
        while True:
            self.leads = all([await self.answers(each) for each in peers]) and name == "n1"
            await asyncio.sleep(0.5)


@slow
def test_a_lasting_cut_is_checked_on_request_and_its_trace_replays(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "unanimous.py").write_text(
        f"from {__name__} import Unanimous, program, suites\n"
        "suite = suites.leader_election(lambda name, peers: program(name, Unanimous(), name, peers)"
        ", leads='app.leads', progress_under_cuts=True)\n"
    )
    assert main(["check", "unanimous.py::suite.never_stuck[permanent_cuts]", "--save", "to"]) == 1
    capsys.readouterr()
    assert main(["replay", *map(str, (tmp_path / "to").rglob("*.trace"))]) == 1
    assert "there is no leader" in capsys.readouterr().out
    assert "permanent_cuts" not in scenarios(bullies())


class Impatient:
    leads = False

    async def run(self):
        await asyncio.sleep(random.uniform(0.5, 1))
        self.leads = True
        await asyncio.Event().wait()


@pytest.mark.slow
def test_a_single_run_has_the_seed_that_was_given():
    suite = suites.leader_election(
        lambda name, peers: program(name, Impatient()), leads="app.leads", term=lambda each: 1
    )
    member = suite["single_leader_per_term[random_faults]"]
    assert "run 0, seed 7" in " ".join(check(member, by=simulated(seed=7, runs=1, until=9)).notes)


@pytest.mark.slow
def test_each_scenario_has_runs_of_its_own_that_change_with_the_seed():
    def run(name, by=None, **options):
        suite = suites.leader_election(
            lambda name, peers: program(name, Impatient()),
            leads="app.leads",
            term=lambda each: 1,
            faults=Faults(),
            **options,
        )
        return tuple(e.at for e in check(suite[f"single_leader_per_term[{name}]"], by=by).schedule)

    names = "3_nodes", "3_nodes_given_faults"
    runs = [run(name, by) for by in (None, guided(seed=2)) for name in names]
    assert len(set(runs)) == 4
    assert run("3_nodes", seed=2) == runs[2]
