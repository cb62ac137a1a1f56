"""Evidence under the command and under pytest: its lines, its JSON, and the exit code."""

from itertools import product

import pytest

from tests.support.json_output import document_of
from tests.support.tables import slow_case, with_all_pairs
from tests.support.useless_servers import FLAWS, STYLES

SUITES = "replicated_log", "consensus", "leader_election", "linearizable_store", "fenced_lock"
SMALL = "--runs", "3", "--max-worlds", "600", "--workers", "1"
QUICK = ("consensus", "timing", "never elects")
SAMPLE = [("consensus", "tick", "does nothing"), QUICK]


def write(project, *arguments):
    source = f"from tests.support.useless_servers import safety\nmine = safety{arguments!r}\n"
    project.write("test_mine.py", source)


def useless_servers():
    for name, style, flaw in product(SUITES, STYLES, ("", *FLAWS)):
        has_threads = style in ("asyncio", "threads")
        if (flaw != "threads die" or has_threads) and (name, flaw) != (SUITES[2], FLAWS[2]):
            yield name, style, flaw


@pytest.mark.parametrize(
    ("name", "style", "flaw"),
    [
        case if case == QUICK else slow_case(*case)
        for case in dict.fromkeys([*SAMPLE, *with_all_pairs(useless_servers())])
    ],
)
def test_a_useless_server_never_passes_even_without_the_goals(project, name, style, flaw):
    write(project, name, style, flaw)
    said = project.run("check", "test_mine.py", *SMALL)
    assert said.code == {"": 0, "threads die": 1}.get(flaw, 3), said
    if flaw == "threads die":
        assert 'allows=["raises:KeyError"]' in said.flat


@pytest.mark.slow
def test_json_has_the_evidence_and_an_accepted_exception(project):
    write(project, "leader_election", "asyncio", "threads die")
    project.edit("test_mine.py", ("'threads die'", "'threads die', allows=['raises:KeyError']"))
    said = project.run("check", "test_mine.py", "--json", *SMALL)
    assert "random_faults: elections 0, changes of leader 0" in said.err
    for result in document_of(said.out)["results"]:
        evidence = result["details"]["evidence"]
        assert (result["status"], evidence["missing"]) == ("inconclusive", ["elections"])
        assert [(e["name"], e["ended"]) for e in evidence["exceptions"]] == [("KeyError", "held")]


@pytest.mark.slow
def test_an_invariant_is_inconclusive_only_if_all_its_members_were_checked(project, run):
    write(project, "leader_election", "nodes", "never elects")
    whole = run("-k", "per_term")
    assert whole.ret == 1
    assert "passed" not in whole.parseoutcomes()
    whole.stdout.fnmatch_lines(["*doubt: *is vacuous: no leader*"])
    one = run("-v", "-k", "per_term and random_faults")
    assert one.ret == 0
    one.stdout.fnmatch_lines(["*note:*vacuous*", "evidence in*random_faults*elections 0*"])


FAILS_ONCE = """
from happysim import simulated
from happysim.spec.evidence import Sometimes
from happysim.suites.suite import Case, Suite

def below(limit):
    return {"small": lambda scenario: always(scenario)(lambda world: world["a"].n < limit)}

moves = [Sometimes("moves", lambda world: world["a"].n > 0, nodes=0)]
passes = Case("one", counting, below(4), simulated(runs=3, until=50), sometimes=moves)
mine = Suite("s", [passes, Case("two", counting, below(2))])
"""


def test_a_failed_suite_has_one_line_of_evidence(project):
    project.count("p.py", FAILS_ONCE)
    said = project.run("check", "p.py")
    assert said.code == 1, said
    assert "\n  evidence: moves 3 (runs observed: 3)\n" in said.out
