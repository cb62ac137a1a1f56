"""Each public property, fault and tool has a row, or a reason why it needs none."""

import dataclasses
import inspect

import happysim
from happysim import Faults, Timing, World, faults, invariants, logs, networks, proofs, testing
from happysim.front.cli import _COMMANDS
from tests.styles import test_commands, test_differences, test_tools
from tests.styles.table import ROWS

# The names from these packages need no row.
PACKAGES = {
    "happysim.protocols": "a shipped protocol is a design, and has one style",
    "happysim.programs": "programs are a third style",
    "happysim.external": "an external node has no handlers",
    "happysim.model.link": "a profile of a link only draws delays",
    "happysim.model.latency": "a distribution only draws delays",
}

NO_ROW = {
    "is a part of one style, and the designs are written with it": """
        Node Host World Script action call choose durable ghost message on post remote sleep
        Disconnected HalfOpen Rejected RemoteRequest TimedOut
    """,
    "only holds what other rows test": """
        Faults Network World.faults World.network World.timing
    """,
    "is a base class or a protocol, or registers one": """
        Fault FaultTarget NondeterministicObject Policy SequentialObject register_policy
    """,
    "is data that a check takes or returns": """
        BoundedProof Bounds Broken Call Choice Consistency DrawnRun Event Hazard History Holds
        Isolation Kind Linearization LogMapping LogVerdict Margin NoMargin NodeView Operation
        Property Realised Report Run Scenario Spawned Transaction Undecided Unknown Unrealisable
        Verdict bounded_proof_of
    """,
    "is a sequential specification or an operation, which sees only a history": """
        Aborted Acquire Append Cas CasRegister Delete Dequeue Enqueue Get KeyValue Lock Put PutIf
        Queue Read Register Release Transact Write
    """,
    "is about the values of fields, whatever handler has them": """
        Name Random UnorderedDict World.allows adopt
    """,
    "is for programs": """
        HttpRequest HttpResponse TcpRequest TcpResponse happysim-try run_script
    """,
    "takes no design": """
        fault_budgets fault_schedules happysim-doctor happysim-guide happysim-history isolation
        read_transactions
    """,
    "draws scripts": "workloads",
    "only lists, writes or serves what other rows test": """
        happysim-explore happysim-list happysim-log save_itf
    """,
}


def public_objects():
    modules = happysim, faults, invariants, logs, networks, proofs, testing
    return {name: getattr(module, name) for module in modules for name in module.__all__}


def keywords(function):
    parameters = inspect.signature(function).parameters.values()
    return [parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY]


def needs_no_row(value):
    if isinstance(value, type) and issubclass(value, Exception):
        return True
    return getattr(value, "__module__", "").startswith(tuple(PACKAGES))


def public_names():
    """Return the names that need a row or a reason, with the options and the commands."""
    names = {name for name, value in public_objects().items() if not needs_no_row(value)}
    for kind in Faults, Timing:
        names |= {f"{kind.__name__}.{field.name}" for field in dataclasses.fields(kind)}
    names |= {f"byzantine.{name}" for name in keywords(faults.byzantine)}
    names |= {f"World.{name}" for name in keywords(World.of)}
    return names | {f"happysim-{command}" for command in _COMMANDS}


def names_with_a_row():
    texts = [row.names for row in ROWS]
    for module in test_commands, test_differences, test_tools:
        tests = filter(inspect.isfunction, vars(module).values())
        texts += [getattr(test, "covered_names", "") for test in tests]
    return {name for text in texts for name in text.split()}


def names_with_a_reason():
    return {name for text in NO_ROW.values() for name in text.split()}


def test_each_public_name_has_a_row_or_a_reason():
    missing = sorted(public_names() - names_with_a_row() - names_with_a_reason())
    assert not missing, f"add a row to table.py, or a reason to NO_ROW, for {' '.join(missing)}"


def test_each_row_and_each_reason_is_about_a_public_name():
    assert names_with_a_row() | names_with_a_reason() <= public_names()


def test_no_name_has_both_a_row_and_a_reason():
    assert not names_with_a_row() & names_with_a_reason()


def test_each_property_of_invariants_and_each_fault_has_a_row():
    bases = {"Fault", "FaultTarget", "Faults"}
    options = {f"Faults.{field.name}" for field in dataclasses.fields(Faults)}
    assert {*invariants.__all__, *faults.__all__, *options} - bases <= names_with_a_row()
