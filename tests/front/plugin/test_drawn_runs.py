"""A failing Hypothesis test that takes a run saves a trace, which replays in that test."""

from __future__ import annotations

import pytest

from happysim.front.cli import main
from tests.support.project import fresh_imports

pytestmark = pytest.mark.slow

COUNTER = """
from hypothesis import Phase, example, given, settings, strategies as st
from happysim import Faults, Node, Timing, World, action, runs
from happysim.strategies import fault_budgets

class Counter(Node):
    count: int = 0

    @action(when=lambda self: self.count < 3)
    def add(self, host):
        self.count += 1

def counter(faults, timing):
    return World.of(Counter("n"), faults=faults, timing=timing)

@settings(max_examples=50, phases=[Phase.explicit, Phase.generate, Phase.shrink])
@given(run=runs(counter, steps=6, faults=fault_budgets(crashes=1), timing=TIMING))
def test_counts(request, run):
    names = [step.name for step in run.steps]
    assert "crash" not in names or names.count("add") < 2, "too many"
"""


def source(timing: str = "None") -> str:
    return COUNTER.replace("TIMING", timing)


@pytest.fixture
def happysim(pytester, capsys):
    def run(*words: object) -> tuple[int, str]:
        capsys.readouterr()
        with fresh_imports(pytester.path):
            return main([*map(str, words)]), "".join(capsys.readouterr())

    return run


@pytest.mark.parametrize("timing", ["None", "Timing()"])
def test_a_trace_fails_until_the_test_is_fixed(pytester, happysim, timing) -> None:
    pytester.makepyfile(test_counter=source(timing))
    pytester.runpytest("-q").stdout.fnmatch_lines(
        ["*count*2*", "*replay: happysim replay .happysim/*"]
    )
    (path,) = pytester.path.rglob("*.trace")
    code, text = happysim("replay", path)
    assert (code, "too many" in text) == (1, True), text
    code, text = happysim("show", path)
    assert (code, "crash" in text) == (0, True), text
    pytester.makepyfile(test_counter=source(timing).replace('("add") < 2', '("add") < 9'))
    code, text = happysim("replay", path)
    assert (code, "passes on the saved run" in text) == (0, True), text
    pytester.makepyfile(test_counter=source(timing).replace("self.count < 3", "False"))
    assert "the schedule was followed for" in happysim("replay", path)[1]


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (source("st.just(Timing())"), "not a literal"),
        (
            source().replace("run=", "n=st.none(), run=").replace("request,", "n,"),
            "more than `run`",
        ),
    ],
    ids=["argument", "parameter"],
)
def test_a_value_that_cannot_be_restored_prevents_a_trace(pytester, text, why) -> None:
    pytester.makepyfile(test_counter=text)
    pytester.runpytest("-q").stdout.fnmatch_lines([f"*not saved: *{why}*"])
    assert not [*pytester.path.rglob("*.trace")]


def test_a_failing_explicit_example_has_its_diagram(pytester) -> None:
    steps = "'act n add', 'act n add', 'crash n'"
    run = f"runs(counter, faults=Faults(crashes=1), timing=None).after({steps})"
    pytester.makepyfile(test_counter=source().replace("@given", f"@example(run={run})\n@given"))
    pytester.runpytest("-q").stdout.fnmatch_lines(["E *count*1*2*"])
    assert not [*pytester.path.rglob("*.trace")]
