"""A correct model of each style passes as sampled, and says how hard it looked."""

import json
from dataclasses import dataclass

import pytest

from happysim import Node, ScenarioError, World, action, always, check, uniform
from happysim.kernel.switch import kernel
from happysim.runner import seeded_jobs
from happysim.spec import budget as budgets
from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.support.provers import without_proof_for_all_values
from tests.support.tables import slow_case

MODELS = """
import asyncio, random
from happysim import *
from happysim.invariants import mutual_exclusion, single_leader_per_term

@message
class Beat: ...

class Leader(Node):
    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Beat(), to=["a", "b"])
        host.set_timer("beat", seconds=1)

class Follower(Node):
    heard: int = durable(0)

    @on(Beat)
    def hear(self, host, sender, beat):
        self.heard += 1

class Counter(Node):
    most: int | None = None
    count: int = 0

    @action(when=lambda self: self.count != self.most)
    def add(self, host):
        self.count += 1

def beating(timing=None):
    nodes = Leader("leader"), Follower("a"), Follower("b")
    return World.of(*nodes, faults=Faults(crashes=1), timing=timing)

def counters(count=2, most=None, network=None):
    return World.of(*(Counter(name, most) for name in "abcdefgh"[:count]), network=network)

class App:
    heard = 0

    async def run(self, pause):
        while True:
            await asyncio.sleep(pause())
            self.heard += 1

def programs(names="a", pause=lambda: 1, timing=None):
    every = (program(name, App(), pause) for name in names)
    return World.of(*every, faults=Faults(crashes=1), timing=timing)

def jitter():
    return random.uniform(1, 2)

def fine(world):
    return world["a"].heard >= 0

def counted(world):
    return world["a"].count >= 0

def runs_fine(world):
    return world["a"].app.heard >= 0

class Rising:
    most = 0

    def __call__(self, world, choice):
        before, self.most = self.most, world["a"].heard
        return self.most >= before
"""
STYLES = {
    "nodes": "always(beating)(fine)",
    "one node": "always(counters, count=1)(counted)",
    "monitor": "monitor(beating)(Rising)",
    "liveness": "eventually(beating, fair=eventual_synchrony())(lambda w: w['a'].heard > 1)",
    "timed": "always(beating, timing=Timing())(fine)",
    "program": "always(programs)(runs_fine)",
    "cluster": "always(programs, names='ab', pause=jitter)(runs_fine)",
    "timed cluster": "always(programs, names='ab', timing=Timing())(runs_fine)",
}
SMALL = "--budget", "0.03"


@pytest.fixture
def checked(project):
    """Check `text` below the models with a small budget. Return the output and the JSON results."""

    def run(text, *options):
        project.write("p.py", MODELS + text)
        said = project.run("check", "p.py", "--json", "--workers", "1", *SMALL, *options)
        return " ".join(said.err.split()), json.loads(said.out)["results"]

    return run


@pytest.mark.parametrize("style", sized(["nodes", "cluster"], STYLES))
def test_a_correct_endless_model_passes_as_sampled(checked, style):
    text, (result,) = checked(f"prop = {STYLES[style]}", "--budget", "0.1", "-v")
    assert (result["status"], result["details"]["stopped"]) == ("passed", "budget")
    assert "sampled, no violation" in text
    assert "the budget ran out" in text
    budget = result["details"]["budget"]
    assert 75_000 <= budget["work"] < 200_000  # A part is left to the work that follows.
    assert ("crashes" in budget["faults"]) is (style != "one node")
    assert not budget["may_be_finite"]
    assert "seems finite" not in text
    assert "budget=none" not in text
    assert text.count("no proof, because") == 1
    if style != "timed cluster":
        assert " run of up to " in text


@pytest.mark.slow
@pytest.mark.parametrize(("style", "options"), [("program", ()), ("one node", ("--coverage",))])
def test_a_sample_claims_nothing_about_growth_that_no_run_has_measured(checked, style, options):
    text, (result,) = checked(f"prop = {STYLES[style]}", "-v", *options)
    assert not result["details"]["budget"]["may_be_finite"]
    for claim in "seems finite", "keeps growing", "cannot end":
        assert claim not in text


@pytest.mark.slow
@pytest.mark.parametrize("style", STYLES)
def test_a_sample_is_the_same_on_both_kernels_and_with_workers(checked, monkeypatch, style):
    def counts(*options):
        _, (result,) = checked(f"prop = {STYLES[style]}", "--budget", "0.3", *options)
        return result["details"]["budget"], result["verdict"], {**result["counts"], "seconds": 0}

    first = counts()
    assert counts("--workers", "2") == first
    monkeypatch.setenv("HAPPYSIM_KERNEL", "reference")
    assert kernel().name == "reference"
    assert counts() == first


def test_a_sample_names_the_handlers_that_never_ran(checked):
    model = """
class Deaf(Follower):
    @on.timer("never")
    def wake(self, host): ...

prop = always(lambda: World.of(Leader("leader"), Deaf("a"), Deaf("b")))(fine)
"""
    text, (result,) = checked(model, "-v")
    assert "never ran: Deaf.wake" in text
    assert result["details"]["budget"]["never_ran"] == ["Deaf.wake"]


def test_a_sample_gets_one_line_and_json_has_the_rest(checked):
    text, (result,) = checked(f"prop = {STYLES['nodes']}", "--budget", "0.1")
    budget = result["details"]["budget"]
    line = f"proved while {budget['proved_while']}; no proof, because {budget['no_proof']}"
    assert text.endswith(f" s {line}; -v has a bound for within= 1 sampled, no violation")
    assert "bounded(within=" in budget["hint"]
    assert budget["hint"] in result["verdict"]["notes"]
    assert budget["hint"] in checked(f"prop = {STYLES['nodes']}", "--budget", "0.1", "-v")[0]


@pytest.mark.slow
def test_the_properties_of_one_search_do_not_repeat_its_account(checked):
    text, _ = checked("one = always(beating)(fine)\ntwo = always(beating)(lambda world: True)")
    assert (text.count("no proof"), text.count("as above")) == (1, 1)


LOSSY = """
from happysim import rpc

class Caller(App):
    async def run(self):
        while True:
            await asyncio.sleep(1)
            try:
                await rpc.call("a", "hear", timeout=0.5)
            except TimeoutError:
                continue

class Callee(App):
    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    async def hear(self):
        self.heard += 1

def lossy(nodes, timing=None):
    return World.of(*nodes(), faults=Faults(drops=1, duplicates=1), timing=timing)

def of_nodes():
    return Leader("leader"), Follower("a"), Follower("b")

def of_programs():
    return program("a", Callee()), program("b", Caller())
"""


@pytest.mark.slow
@pytest.mark.parametrize("timing", ["None", "Timing()"])
@pytest.mark.parametrize("nodes", ["of_nodes", "of_programs"])
def test_a_sample_names_the_faults_of_messages(checked, nodes, timing):
    holds = "fine" if nodes == "of_nodes" else "runs_fine"
    prop = f"prop = always(lambda: lossy({nodes}, {timing}))({holds})"
    _, (result,) = checked(LOSSY + prop, "--budget", "0.3")
    assert {"drops", "duplicates"} <= {*result["details"]["budget"]["faults"]}


def test_a_suite_says_that_it_ignores_the_budget(project):
    project.write("p.py", "from happysim import suites\n\nphi = suites.phi_accrual()\n")
    limits = ["--steps=5", "--max-depth=2", "--until=1", "--calm=1"]
    said = project.run("check", "p.py", "--budget=100", "--runs=1", "--workers=1", *limits)
    assert said.flat.count("the option budget is ignored") == 1


def test_a_search_that_is_on_course_to_end_stops_at_its_budget(checked):
    # Only the breadth-first search can prove a property that reads the fault budgets.
    condition = "lambda world: counted(world) and not any(world.faults_left.values())"
    model = f"prop = always(counters, count=7, most=6, network=ordered())({condition})"
    text, (result,) = checked(model, "--budget", "0.3", "-v")
    assert result["details"]["budget"]["work"] < 330_000
    assert "--budget=none lets it finish" in text
    _, (result,) = checked(model, "--budget", "none")
    assert (result["verdict"]["kind"], result["counts"]["states"]) == ("holds", 7**7)


# Far more than a budget of 0.001 seconds allows.
MANY_STATES = 30_000


@pytest.mark.slow
@pytest.mark.parametrize(
    ("declared", "options"),
    [
        (f"max_worlds={MANY_STATES}", ()),
        ("", ("--max-worlds", str(MANY_STATES))),
        ("by=bfs(), max_depth=250", ()),
        ("max_depth=250", ()),
    ],
)
def test_a_limit_or_a_strategy_replaces_the_budget(checked, declared, options):
    model = f"prop = always(bounded({declared})(counters))(counted)"
    text, (result,) = checked(model, "--budget", "0.001", *options)
    assert result["counts"]["states"] >= MANY_STATES
    assert "the option budget is ignored" in text
    assert ("add unknown_passes=True" in text) is (result["status"] == "inconclusive")


@pytest.mark.slow
def test_the_advice_to_lift_the_budget_is_given_only_near_the_end(checked):
    # Only the breadth-first search can prove a property that reads the messages.
    model = "prop = always(counters, count=7, most=6)(lambda world: not world.in_flight)"
    assert "--budget=none lets it finish" in checked(model, "--budget", "0.3", "-v")[0]
    far = checked(model, "--budget", "0.05", "-v")[0]
    assert "seems finite but too large" in far
    assert "--budget=none" not in far


@pytest.mark.slow
def test_the_budget_can_be_lifted(checked):
    model = "prop = always(counters, count=1, most=2000)(counted)"
    assert checked(model, "--budget", "0.01")[1][0]["verdict"]["kind"] == "unknown"
    assert checked(model, "--budget", "none")[1][0]["verdict"]["kind"] == "holds"


@pytest.mark.parametrize("value", ["0", "-3", "nan", "soon"])
def test_a_bad_budget_is_rejected(project, value):
    project.write("p.py", MODELS)
    said = project.run("check", "p.py", f"--budget={value}")
    assert (said.code, "give a number above 0" in said.err) == (2, True)


WANTS_PROOF = [
    ("within=lambda world: True", (), "within="),
    slow_case("", ("--strict",), "strict mode"),
]


@pytest.mark.parametrize(("declared", "options", "asker"), WANTS_PROOF)
def test_a_proof_goes_on_after_the_budget_and_says_so(checked, declared, options, asker):
    model = f"prop = always(bounded({declared})(counters), count=1, most=2000)(counted)"
    text, (result,) = checked(model, "--budget", "0.01", *options)
    assert (result["status"], result["verdict"]["kind"]) == ("passed", "holds")
    assert text.count(f"waits for a proof of prop, which {asker} asks for; @bounded(seconds") == 1


@pytest.mark.parametrize(("declared", "options", "asker"), WANTS_PROOF)
def test_a_proof_that_cannot_end_is_inconclusive(checked, declared, options, asker):
    model = f"prop = always(bounded({declared})(beating))(fine)"
    text, (result,) = checked(model, "--budget", "0.1", *options)
    assert (result["status"], result["details"]["stopped"]) == ("inconclusive", "budget")
    bound = "all(each.heard <= " if declared else "for a verdict of Holds, write bounded(within="
    assert bound in text
    assert "in_flight" not in text


def test_an_assumption_does_not_ask_for_a_proof(checked):
    _, (result,) = checked("prop = always(bounded(assuming=fine)(beating))(fine)")
    assert result["status"] == "passed"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["reachable(counters, count=1)", "must_break"])
def test_a_run_that_is_asked_for_is_awaited(checked, kind):
    steps = 400
    far = f"lambda world: world['a'].count == {steps}"
    if kind == "must_break":
        far = f"always(counters, count=1)(lambda world: world['a'].count < {steps})"
    model = f"far = {kind}({far})\nprop = always(counters, count=1)(counted)"
    text, results = checked(model, "--budget", "0.002")
    assert [each["status"] for each in results] == ["passed", "passed"]
    assert "waits for a run that reaches or breaks far" in text


@pytest.mark.parametrize(
    ("prop", "lack"),
    [
        slow_case(
            "single_leader_per_term(beating, term='heard', leads=lambda n: False, of=Follower)",
            "no leader was ever elected",
        ),
        slow_case(
            "mutual_exclusion(beating, holds=lambda n: False, of=Follower)", "no node ever held"
        ),
        ("quiescent(counters, count=1)(counted)", "no state was quiescent"),
        slow_case(
            "quiescent(lambda: World.of(program('a', App(), lambda: 1)))(runs_fine)",
            "no state was quiescent",
        ),
    ],
)
def test_a_vacuous_sample_gets_more_work_and_is_inconclusive(checked, prop, lack):
    text, (result,) = checked(f"prop = {prop}", "--budget", "0.02")
    assert result["status"] == "inconclusive"
    assert lack in text
    assert result["details"]["budget"]["work"] >= 3 * 20_000


@pytest.mark.slow
def test_a_search_of_programs_that_runs_out_of_time_says_that_it_was_vacuous(checked):
    model = "prop = single_leader_per_term(programs, term='app.heard', leads=lambda each: False)"
    _, (result,) = checked(model, "--seconds", "1.5")
    assert any("is vacuous: no leader" in note for note in result["verdict"]["notes"])


@pytest.mark.slow
def test_a_sample_with_a_quiescent_state_passes(checked):
    _, (result,) = checked("""
class Stopping(Counter):
    @action(when=lambda self: self.most is None)
    def stop(self, host):
        self.most = self.count

prop = quiescent(lambda: World.of(Stopping("a"), Stopping("b")))(counted)
""")
    assert result["status"] == "passed"
    assert not [note for note in result["verdict"]["notes"] if "vacuous" in note]


@pytest.mark.slow
def test_a_search_that_fills_the_memory_is_no_sample(checked):
    _, (result,) = checked(f"prop = {STYLES['nodes']}", "--budget", "20", "--memory-mib", "1")
    assert (result["status"], result["details"]["stopped"]) == ("inconclusive", "memory")


@pytest.mark.slow
def test_a_verdict_says_if_the_cap_has_cut_it(checked, monkeypatch):
    without_proof_for_all_values(monkeypatch)
    monkeypatch.setattr(budgets, "CAP_FACTOR", 0.0002)
    monkeypatch.setattr(budgets, "_REFERENCE_SLOWDOWN", 1)
    monkeypatch.setattr(budgets, "_CAP_SECONDS_MIN", 0)
    text, (result,) = checked(f"prop = {STYLES['nodes']}", "--budget", "3000", "-v")
    assert (result["status"], result["details"]["budget"]["capped"]) == ("passed", True)
    caps = "0.6 CPU", "1.2 wall-clock"  # The second, if the machine is busy.
    assert any(f"the cap of {cap} seconds for each budget cut" in text for cap in caps)


@pytest.mark.slow
def test_random_draws_of_a_finite_program_pass_as_sampled(checked):
    model = """
async def draws():
    assert random.random() < 1

prop = always(lambda: World.of(program("a", draws)))(lambda world: True)
"""
    assert checked(model, "--budget", "20")[1][0]["status"] == "passed"
    assert checked(model, "--budget", "20", "--strict")[1][0]["status"] == "inconclusive"


@pytest.mark.slow
def test_an_endless_model_passes_a_long_check(checked):
    _, (result,) = checked(f"prop = {STYLES['monitor']}", "--budget", "500", "--for", "3s")
    assert (result["status"], result["details"]["stopped"]) == ("passed", "seconds")


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--happysim-budget=0.3", "-ohappysim_budget=0.3"])
def test_verbose_pytest_says_why_each_sample_has_no_proof(pytester, option):
    # Only the breadth-first search could prove a property that reads the messages.
    finite = "always(counters, count=6, most=60)(lambda world: not world.in_flight)"
    tests = f"test_beats = {STYLES['nodes']}\ntest_counts = {finite}\n"
    pytester.makepyfile(test_p=MODELS + tests)
    result = Runner(pytester)("-v", option)
    result.assert_outcomes(passed=2)
    said = " ".join(result.stdout.str().split())
    assert "proved while every `heard` of Follower is at most " in said
    assert "no proof, because `heard` of Follower keeps growing" in said
    assert "hint: for a verdict of Holds, write bounded(within=" in said
    assert "no proof, because the model seems finite but too large" in said
    assert "for a proof, use fewer nodes, faults or operations" in said


@pytest.mark.parametrize(
    ("options", "outcome", "said"),
    [
        ("", "passed", "happysim: 1 sampled, no violation"),
        ("budget='soon'", "failed", "give a number above 0"),
        slow_case("max_worlds=40", "failed", "the state budget ran out"),
    ],
)
def test_a_test_in_every_order_ends_at_the_budget(pytester, options, outcome, said):
    pytester.makepyfile(f"""
        import asyncio, pytest

        @pytest.mark.every_order({options})
        async def test_many():
            order = []

            async def note(number):
                await asyncio.sleep(1)
                order.append(number)

            await asyncio.gather(*map(note, range(14)))
    """)
    result = Runner(pytester)("--happysim-budget=0.05")
    result.assert_outcomes(**{outcome: 1})
    assert said in result.stdout.str()


def test_check_rejects_a_budget_and_names_verify():
    with pytest.raises(ScenarioError, match=r"happysim\.testing\.verify"):
        check(always(World.of)(lambda world: True), budget=5)


class Die(Node):
    rolls: int = 0

    @action
    def roll(self, host):
        self.rolls += 1


@dataclass(frozen=True)
class FewWalks:
    seed: int = 1

    def explore(self, scenario, properties, bounds, progress=None):
        return uniform(self.seed, runs=2, steps=2).explore(scenario, properties, bounds, progress)


def test_a_strategy_with_a_seed_but_no_runs_gets_jobs(monkeypatch):
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)
    prop = always(lambda: World.of(Die("die")))(lambda world: True)
    assert "the seed of the jobs was 3" in check(prop, by=FewWalks(), job=1, seed=3).notes
