"""The commands give the same exit codes and findings in both styles."""

import json
import re
from pathlib import Path

import pytest

from happysim.front.cli import main
from tests.styles.rows import covers, in_both_styles
from tests.support.project import fresh_imports

pytestmark = in_both_styles

DESIGNS = Path(__file__).parent / "designs"


@pytest.fixture
def happysim(tmp_path, monkeypatch, capsys):
    """Yield a function that runs a command in a new folder. It returns the exit code and output."""
    monkeypatch.chdir(tmp_path)

    def run(*arguments):
        with fresh_imports(tmp_path):
            code = main([str(argument) for argument in arguments])
        return code, "".join(capsys.readouterr())

    return run


def write_model(family, style, **defaults):
    """Write a family of designs to `model.py`, with other defaults for its scenario."""
    source = (DESIGNS / f"{family}.py").read_text(encoding="utf-8")
    head, keyword, scenario = source.partition(f"\ndef {family}(")
    for name, value in {"style": style, **defaults}.items():
        scenario = re.sub(rf"\b{name}=[^,]+", f"{name}={value!r}", scenario, count=1)
    Path("model.py").write_text(head + keyword + scenario, encoding="utf-8")


def saved_trace(happysim, name):
    code, output = happysim("check", f"model.py::{name}", "--save", "traces", "--workers", 1)
    assert code == 1, output
    (trace,) = Path("traces").rglob("*.trace")
    return trace


@covers("happysim-check happysim-replay happysim-shrink happysim-diff")
def test_a_saved_trace_fails_until_the_bug_is_fixed(style, happysim):
    write_model("election", style, bug="votes twice")
    trace = saved_trace(happysim, "one_winner")
    code, output = happysim("replay", trace)
    assert code == 1
    assert "two winners" in output
    assert happysim("shrink", trace, "--save", "shrunk")[0] == 0
    assert happysim("diff", trace, trace)[0] == 0

    write_model("election", style)
    # The fix is an argument of the scenario, so the user must confirm it.
    assert happysim("replay", trace)[0] == 3
    assert happysim("shrink", "--update", trace)[0] == 0
    assert happysim("replay", "traces")[0] == 0
    code, output = happysim("check", "model.py::one_winner", "--strict", "--workers", 1)
    assert code == 0
    assert "Holds (exhaustive)" in output


@covers("happysim-show")
@pytest.mark.slow
def test_each_format_shows_the_stale_read(style, happysim):
    write_model("store", style, bug="acks early")
    trace = saved_trace(happysim, "is_linearizable")
    for options in [], ["--table"], ["--format", "mermaid"]:
        code, output = happysim("show", trace, *options)
        assert code == 0, output
        assert "read(" in output.lower(), options
    code, output = happysim("show", trace, "--format", "itf")
    assert len(json.loads(output)["states"]) > 6  # three requests and three answers
    assert happysim("show", trace, "--html", "run.html")[0] == 0
    assert "read(" in Path("run.html").read_text(encoding="utf-8").lower()


@covers("happysim-realise")
@pytest.mark.slow
def test_a_saved_trace_has_times_only_with_enough_drift(style, happysim):
    write_model("lease", style, timing=None)
    trace = saved_trace(happysim, "one_holder")
    assert (
        "is violated in virtual time" in happysim("realise", trace, "--reorder", "--drift", 0.2)[1]
    )
    assert "cannot happen" in happysim("realise", trace, "--reorder", "--drift", 0.01)[1]


@covers("happysim-graph")
@pytest.mark.slow
def test_only_the_graph_of_the_broken_design_has_a_violation(style, happysim):
    def graph(bug):
        write_model("election", style, bug=bug, voters="a", quorum=1)
        code, output = happysim("graph", "model.py::one_winner")
        assert code == 0
        return output

    assert "fillcolor" in graph("votes twice")
    assert "fillcolor" not in graph("")


PLAIN = """
from happysim import Node, Script, World, call, on
from happysim.objects import Write


class Replica(Node):
    value: object = None

    @on(Write)
    def write(self, host, sender, request):
        self.value = request.value
        host.respond(None)


def client():
    yield call("a", Write("x"))


def store():
    return World.of(Replica("a"), Script("client", client))
"""

CALLS = """
from happysim import Node, World, remote


class Replica(Node):
    value: object = None

    @remote
    def write(self, host, value):
        self.value = value


class Client(Node, client=True):
    async def on_start(self, host):
        await host.call("a", Replica.write("x"))


def store():
    return World.of(Replica("a"), Client("client"))
"""

PROPERTY = """

from happysim import quiescent


@quiescent(store)
def is_written(world):
    return world["a"].value in {accepted}
"""


@covers("happysim-mutate")
@pytest.mark.slow
@pytest.mark.parametrize(("accepted", "outcome"), [(["x"], "killed"), (["x", None], "survived")])
def test_a_lost_write_is_killed_only_by_a_property_that_needs_it(
    style, happysim, accepted, outcome
):
    design = PLAIN if style == "plain" else CALLS
    Path("model.py").write_text(design + PROPERTY.format(accepted=accepted), encoding="utf-8")
    _, output = happysim("mutate", "model.py", "--workers", 1, "--show", "--budget", 1)
    assert re.search(rf"{outcome}: Replica.write: self.value = .* -> nothing", output), output
