"""Only the gate makes a proof, and only the gate performs the duties that a proof needs."""

import ast
import re

import pytest

from tests.lint.test_runs_carry_their_rules import sources

GATE = "spec/gate.py"


def files_with(pattern):
    return {name for name, source in sources() if re.search(pattern, source)}


def test_only_the_gate_makes_a_proof():
    # The second file has the verdict on a reached goal, and the stand-in for a hidden one.
    assert files_with(r"(?<![\w\"`])Holds\(") == {GATE, "spec/verdict.py"}


def test_a_margin_asks_the_gate():
    assert files_with(r"(?<![\w\"`])Margin\(") == {"smt/margin.py"}
    assert "smt/margin.py" in files_with(r"gate\.objection_to\(")


@pytest.mark.parametrize(
    ("duty", "others"),
    [
        # These two stop early, before another search or run is misled.
        (r"(?<!def )check_hidden_state\(", {"search/state_sets/prover.py", "sim/run_series.py"}),
        (r"\.confirm_steps\(", set()),
        (r"\.(fault_gap|broadcast_gap)\b(?! =)", {"worlds/tables/tables.py"}),
        # These pass the call on to their parts.
        (
            r"\.check_stateless\(",
            {
                "search/property_checker.py",
                "spec/memoization/memoized_property.py",
                "spec/memoization/symmetric_property.py",
            },
        ),
    ],
)
def test_only_the_gate_performs_a_duty(duty, others):
    assert files_with(duty) == {GATE, *others}


def rewriters():
    """Yield the file of each function of a stage that takes a report and returns one."""
    for name, source in sources():
        if name.startswith(("search/stages/", "search/vacuity/")):
            for node in ast.walk(ast.parse(source)):
                if isinstance(node, ast.FunctionDef) and node.returns is not None:
                    takes_report = ": Report" in ast.unparse(node.args)
                    if takes_report and ast.unparse(node.returns) == "Report":
                        yield name.removeprefix("search/")


def test_a_new_stage_returns_notes_and_not_a_report():
    assert set(rewriters()) == {
        # These add the notes of the others.
        "stages/follow_ups.py",
        "stages/notes.py",
        "stages/option_notes.py",
        "vacuity/users_bound.py",
        # These search on, and may find a violation or a witness.
        "stages/after_memory.py",
        "stages/beyond_bound.py",
        "stages/endless_runs.py",
        "stages/exceptions.py",
        "stages/finer_search.py",
        "stages/finer_states.py",
        "stages/finer_steps.py",
        "stages/past_exceptions.py",
        "vacuity/required.py",
        "vacuity/witnesses.py",
        # These record how the search has ended, or withdraw its proofs.
        "stages/checkpoints.py",
        "stages/external_nodes.py",
        "stages/stop_cause.py",
        "stages/watched.py",
    }
