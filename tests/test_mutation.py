"""`make mutate` makes the changes that it lists, and reports the surviving mutants."""

from __future__ import annotations

import ast
import gc
import textwrap
from pathlib import Path

import pytest

from benchmarks.quality import mutation
from benchmarks.quality.mutants.listed_bugs import ListedBug, listed_bugs
from benchmarks.quality.mutants.mutant_runner import Candidate, MutantRunner, alone
from benchmarks.quality.mutants.state import State, Trial, digest, marks_of
from benchmarks.quality.mutants.trial import functions_of, load, swap
from happysim.front.commands.mutate.forking import TIME_RAN_OUT, Job, run_forked
from happysim.front.commands.mutate.mutants import Mutant, mutants, sample

ROOT = Path(__file__).resolve().parents[1]


def changes(text: str) -> list[str]:
    return [each.name.partition(": ")[2] for each in mutants(textwrap.dedent(text))]


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("x = a < b", ["a < b -> a <= b", "a < b -> a >= b"]),
        ("x = a <= b", ["a <= b -> a < b", "a <= b -> a > b"]),
        ("x = a > b", ["a > b -> a <= b", "a > b -> a >= b"]),
        ("x = a >= b", ["a >= b -> a < b", "a >= b -> a > b"]),
        ("x = a == b", ["a == b -> a != b"]),
        ("x = a != b", ["a != b -> a == b"]),
        ("x = a is b", ["a is b -> a is not b"]),
        ("x = a is not b", ["a is not b -> a is b"]),
        ("x = a in b", ["a in b -> a not in b"]),
        ("x = a not in b", ["a not in b -> a in b"]),
        ("x = a is b is c", ["a is b is c -> a is b is not c", "a is b is c -> a is not b is c"]),
        ("x = a and b", ["a and b -> a or b"]),
        ("x = a or b", ["a or b -> a and b"]),
        ("x = a + b", ["a + b -> a - b"]),
        ("x = a - b", ["a - b -> a + b"]),
        ("x += a", ["x += a -> x -= a"]),
        ("x = a + 'text'", []),
        ("x = [] + a", []),
        ("x = 7", ["7 -> 6", "7 -> 8"]),
        ("x = True", ["True -> False"]),
        ("x = 7.5, 'text', None", []),
        ("x = not a", ["not a -> a"]),
        ("x = a if b else c", ["b -> False", "b -> True"]),
        ("x = [a for a in b if c]", ["c -> False", "c -> True"]),
        ("if a: x = b", ["a -> False", "a -> True"]),
        ("while a: x = b", ["a -> False"]),
        ("while True: x = b", ["True -> False"]),
        ("send(a)", ["send(a) -> nothing"]),
        ("x = send(a)", []),
    ],
)
def test_each_operator_makes_exactly_these_mutants(text: str, wanted: list[str]) -> None:
    assert changes(text) == wanted


def test_a_bare_return_is_left_out_and_one_with_a_value_is_not() -> None:
    assert changes("def f():\n return") == ["return -> nothing"]
    assert changes("def f():\n return a") == []


@pytest.mark.parametrize(
    "text",
    [
        '"""Text, 7 < 8."""',
        "x: Literal[7] = a",
        "def f(a: Literal[7]) -> Literal[8]: ...",
        "class C:\n def __post_init__(self):\n  if self.a < 7: send(self.a)",
        "raise Wrong(f'{a + 7}', a < 7)",
        "assert a < 7, send(a)",
        "x = f'{a + 7}'",
        "if TYPE_CHECKING:\n x = 7",
    ],
)
def test_code_without_behaviour_has_no_mutants(text: str) -> None:
    assert changes(text) == []


SNIPPET = """
class Counter:
    count: int = 0

    def add(self, é):
        if é > 0:
            self.count = (
                self.count + é
            )
        self.tell(é)
"""


def test_a_mutant_is_the_source_with_that_change_and_no_other() -> None:
    original = ast.unparse(ast.parse(SNIPPET))
    made = {each.name: ast.unparse(ast.parse(each.source(SNIPPET))) for each in mutants(SNIPPET)}
    assert made["Counter.add: é > 0 -> é >= 0"] == original.replace("é > 0", "é >= 0")
    assert made["Counter.add: self.count + é -> self.count - é"] == original.replace("+", "-")
    assert made["Counter.add: self.tell(é) -> nothing"] == original.replace("self.tell(é)", "pass")
    assert len({*made.values(), original}) == len(made) + 1


def test_a_mutant_knows_the_lines_of_its_statement_and_what_runs_on_import() -> None:
    found = {each.name: each for each in mutants(SNIPPET)}
    assert found["Counter: 0 -> 1"].on_import
    inside = found["Counter.add: self.count + é -> self.count - é"]
    assert (inside.line, [*inside.lines], inside.on_import) == (8, [7, 8], False)


def test_equal_changes_of_one_function_are_numbered() -> None:
    names = [each.name for each in mutants("f(a)\nf(a)")]
    assert names == ["module: f(a) -> nothing", "module: f(a) -> nothing (no. 2)"]


def test_a_sample_depends_on_the_seed_and_on_nothing_else() -> None:
    found = mutants((ROOT / "happysim/protocols/paxos.py").read_text())
    drawn = sample(found, 10, seed=1)
    assert drawn == sample(list(reversed(found)), 10, seed=1)[::-1]
    assert len(drawn) == 10
    assert drawn != sample(found, 10, seed=2)
    assert sample(found, 10_000, seed=1) == found
    # Earlier lines and other functions do not change which mutants are sampled.
    text = "f(a)\n" * 3
    assert [each.name for each in sample(mutants("# more\n" + text), 2, 1)] == [
        each.name for each in sample(mutants(text), 2, 1)
    ]


# -- trials ----------------------------------------------------------------------------------------

PROTOCOL = """
from happysim import Host, Node, action


class Counter(Node):
    count: int = 0
    unused: int = 0

    @action(when=lambda self: self.count < 3)
    def add(self, host: Host) -> None:
        self.count += 1


def twice(a: int) -> int:
    return a + a
"""

PROPERTIES = """
from happysim import World, always, bounded, reachable
from mutated_counter import Counter


@bounded(max_worlds=100)
def one_counter() -> World:
    return World.of(Counter("c"))


@always(one_counter)
def it_stays_within_three(world: World) -> bool:
    return 0 <= world["c"].count <= 3


@reachable(one_counter)
def it_gets_there(world: World) -> bool:
    return world["c"].count == 3
"""


TESTS = """
from mutated_counter import Counter, twice


def test_twice() -> None:
    assert twice(3) == 6
"""


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "pytest.ini").write_text("[pytest]\npythonpath = .\nmarkers = slow: long\n")
    (tmp_path / "properties").mkdir()
    (tmp_path / "properties" / "counter.py").write_text(PROPERTIES)
    (tmp_path / "test_counter.py").write_text(TESTS)
    (tmp_path / "mutated_counter.py").write_text(PROTOCOL)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    return tmp_path


PATHS = ("properties/counter.py", "test_counter.py")


FILE = "mutated_counter.py"
TWICE = mutants(PROTOCOL)[-1]


def tried(project: Path, *wanted: Mutant) -> dict[str, Trial]:
    state = State(project / "state")
    MutantRunner(project, project, PATHS, state, 1).run(
        [Candidate(FILE, each, 60.0) for each in wanted]
    )
    return state.trials[FILE]


# A counter that begins at 1 still stays within three and reaches it.
SURVIVORS = {"Counter: 0 -> -1 (no. 2)", "Counter: 0 -> 1 (no. 2)", "Counter: 0 -> 1"}


@pytest.mark.slow
def test_a_trial_reports_which_check_caught_a_mutant_and_which_mutants_survive(
    project: Path,
) -> None:
    endless = ListedBug(
        "", "return a + a", "while True: pass", 0, 0, TWICE.lines, False, title="loop"
    )
    trials = tried(project, *mutants(PROTOCOL), endless)
    assert {name for name, trial in trials.items() if not trial.by} == SURVIVORS
    assert "it_stays_within_three: Broken" in trials["Counter.add: 1 -> 2"].how
    assert "it_gets_there: Broken" in trials["Counter: 3 -> 2"].how
    assert trials[endless.name].how == TIME_RAN_OUT


@pytest.mark.slow
def test_the_result_of_an_earlier_run_is_not_a_verdict(project: Path) -> None:
    assert tried(project, TWICE)[TWICE.name].by
    (project / "test_counter.py").write_text(TESTS.replace("== 6", "in (0, 6)"))
    assert not tried(project, TWICE)[TWICE.name].by
    (project / "test_counter.py").write_text(TESTS.replace("6", "77"))
    with pytest.raises(RuntimeError, match="with nothing changed, test_counter"):
        tried(project, TWICE)


@pytest.mark.slow
def test_a_change_that_cannot_be_swapped_in_is_rejected(project: Path) -> None:
    alone(changes_are_refused, project)


def changes_are_refused(project: Path) -> None:
    file = str(project / "mutated_counter.py")
    load("mutated_counter", PROTOCOL, file)
    gc.freeze()  # as the collection of tests does
    functions = functions_of([file])[file]
    assert swap(functions, PROTOCOL, PROTOCOL.replace("a + a", "a - a"), file)
    # A module-level change cannot be swapped in, and neither can a renamed function.
    assert not swap(functions, PROTOCOL, PROTOCOL.replace("count: int = 0", "count: int = 1"), file)
    assert not swap(functions, PROTOCOL, PROTOCOL.replace("twice", "thrice"), file)


def spin() -> None:
    while True:
        pass


@pytest.mark.slow
def test_a_trial_that_takes_too_long_ends() -> None:
    (ended,) = run_forked(iter([Job("spin", spin, (), 0.1)]), 1)
    assert ended.fault == TIME_RAN_OUT


@pytest.mark.slow
def test_a_mutant_is_caught_by_the_check_that_runs_its_line(project: Path) -> None:
    check = tried(project, TWICE)[TWICE.name].by
    assert check == "test_counter.py::test_twice"
    measure = State(project / "state").measures[check]
    assert measure.marks[FILE] == [marks_of(project / FILE)[TWICE.line]]


# -- the command -----------------------------------------------------------------------------------

BALLOT = "happysim/protocols/ballot.py"


@pytest.mark.parametrize(("is_explained", "row"), [(False, "2 1 0 1"), (True, "2 1 1 0")])
def test_a_survivor_is_reported_until_it_has_a_reason(
    tmp_path: Path, is_explained: bool, row: str
) -> None:
    lived, died = mutants((ROOT / BALLOT).read_text())
    for mutant, by in ((lived, ""), (died, "properties/x.py::y()")):
        State(tmp_path).add_trial(Trial(BALLOT, mutant.name, mutant.line, by, "", "", ""))
    candidates = [Candidate(BALLOT, lived, 1, is_explained), Candidate(BALLOT, died, 1)]
    table, wanting = mutation.report(candidates, State(tmp_path))
    assert table.split()[-5:] == ["together", *row.split()]
    assert [lived.name in each for each in wanting] == [True] * (not is_explained)


@pytest.mark.slow
def test_every_reason_is_about_an_existing_mutant_and_admits_no_harm() -> None:
    for file, explained in mutation.reasons().items():
        there = {each.name for each in mutants((ROOT / file).read_text(), assignments=True)}
        assert not explained.keys() - there, (
            f"{file}: take these out of benchmarks/quality/mutants/survivors.toml"
        )
        for why in explained.values():
            assert why.startswith(("Equivalent: ", "Harmless: ")), "write a property for it"


@pytest.mark.slow
def test_every_planted_bug_can_be_applied() -> None:
    for file, listed in listed_bugs(mutation.LISTED_BUGS, ROOT).items():
        source = (ROOT / file).read_text()
        for bug in listed:
            assert compile(bug.source(source), file, "exec")


@pytest.mark.parametrize("text", ["a * a", "count"])
def test_a_planted_bug_names_a_text_that_occurs_once(project: Path, text: str) -> None:
    (project / "listed.toml").write_text(f'["{FILE}"]\nwrong = ["{text}", "0"]')
    with pytest.raises(ValueError, match="give a text that it has once"):
        listed_bugs(project / "listed.toml", project)


def test_a_survivor_is_tried_again_only_when_its_checks_change() -> None:
    def is_known(by: str, source: str, checks: str, survivors: bool = False) -> bool:
        last = Trial(BALLOT, TWICE.name, 1, by, "", source, checks)
        return mutation.is_known(Candidate(BALLOT, TWICE, 1), last, "checks", survivors)

    same = digest(ROOT / BALLOT)
    assert is_known("", same, "checks")
    assert not is_known("", same, "checks", survivors=True)
    assert not is_known("", same, "other checks")
    assert is_known("a check", same, "other checks", survivors=True)
    assert not is_known("a check", "another source", "checks")
