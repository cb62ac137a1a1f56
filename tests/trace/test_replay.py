"""A trace replays as recorded, or the replay reports what has changed.

A trace is data: whatever it names, only the scenario of one of the project's properties runs.
"""

from __future__ import annotations

import importlib
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType

import pytest

from happysim import Broken, Holds, Property, bfs, check, explore
from happysim.search.schedule import follow, initial_world
from happysim.spec.property import no_handler_raises
from happysim.trace.file.format import Trace, TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import home_of, record, trace_of
from happysim.trace.file.resolve import resolve
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from properties.support.sizes import sized
from tests.support.project import fresh_imports

# A store that takes what comes, in order of arrival; two writes may overtake each other.
STORE = """
from pathlib import Path

from happysim import Faults, Node, World, action, always, message, on, reachable

@message
class Put:
    value: int

class Store(Node):
    values: list[int] = []
    limit: int = 9

    @on(Put)
    def put(self, host, sender, request):
        self.values.append(request.value)

class Client(Node):
    sent: int = 0

    @action(when=lambda self: self.sent < 3)
    def ask(self, host):
        self.sent += 1
        host.send("store", Put(self.sent))

def one_client(first: int = 0) -> World:
    return World.of(Store("store"), Client("c1"))

def wipe() -> World:
    Path("wiped").touch()
    return one_client()

@always(one_client)
def in_order(world):
    values = world["store"].values
    return values == sorted(values) or f"the store holds {values}"

@reachable(one_client)
def all_arrive(world):
    return len(world["store"].values) == 3
"""

# One choice more than it takes: the third `ask`.
SCHEDULE = (
    "act c1 ask",
    "act c1 ask",
    "act c1 ask",
    "deliver c1 -> store Put(value=2)",
    "deliver c1 -> store Put(value=1)",
)


class Project:
    """A folder with one module, `orders`, as it is now."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.text = ""
        self.write(STORE)

    def write(self, text: str, name: str = "orders.py") -> None:
        if name == "orders.py":
            self.text = text
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text, encoding="utf-8")

    def change(self, old: str, new: str) -> None:
        assert old in self.text
        self.write(self.text.replace(old, new))

    @contextmanager
    def imported(self, name: str = "orders") -> Iterator[ModuleType]:
        """A module of the project, until the block ends."""
        with fresh_imports(self.root):
            sys.path.insert(0, str(self.root))
            yield importlib.import_module(name)

    def trace(self, *schedule: str, name: str = "in_order") -> Trace:
        """The trace of a schedule, as it would be read from a file."""
        with self.imported() as module:
            prop = getattr(module, name)
            run = follow(initial_world(prop.scenario, ""), schedule or SCHEDULE, prop)
            made = record(run, prop=home_of(prop), scenario=prop.scenario.name)
        return loads(dumps(made), "a.trace")

    def replay(self, trace: Trace) -> Replayed:
        with fresh_imports(self.root):
            return replay(trace, self.root)

    def resolve(self, trace: Trace) -> Property:
        with fresh_imports(self.root):
            return resolve(trace, self.root)


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    monkeypatch.chdir(tmp_path)
    # Files are changed within one second; a stale .pyc would hide that.
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    return Project(tmp_path)


# -- exact replay --------------------------------------------------------------------------------


def test_a_run_replays_exactly(project: Project) -> None:
    replayed = project.replay(project.trace())
    assert replayed.broken
    assert replayed.exact
    assert (replayed.drift, replayed.missing) == ("", ())
    assert tuple(map(str, replayed.run.schedule)) == SCHEDULE
    assert replayed.run.wrong == "the store holds [2, 1]"
    assert (replayed.prop.name, replayed.prop.must_break) == ("in_order", False)


def test_the_trace_of_a_verdict_says_how_it_was_found_and_reads_back(project: Project) -> None:
    with project.imported() as module:
        broken, reached = check(module.in_order, by=bfs()), check(module.all_arrive)
        assert isinstance(broken, Broken)
        assert isinstance(reached, Holds)
        paths = [save(trace_of(each), project.root / "traces") for each in (broken, reached)]
        with pytest.raises(ValueError, match="this verdict has no schedule"):
            trace_of(Broken(module.in_order, reason="for want of a world"))
    assert [read(path).found for path in paths] == ["shortest", ""]
    for path in paths:
        replayed = project.replay(read(path))
        assert replayed.broken
        assert replayed.exact


def without(wanted: str) -> Callable[[str], str]:
    """Return a function that removes the lines matching `wanted` from a text."""
    return lambda text: re.sub(rf"(?m)^{wanted}\n", "", text)


def undigested(text: str) -> str:
    return re.sub(r"(?m)( @|^world) \w{8}$", r"\1 ?", text)


HAND_EDITS = {
    "what the choices changed": (without(r"    .*"), True, True),
    "any digest": (undigested, True, True),
    "a reason": (without(r"reason: .*"), True, True),
    # The choice is gone, and the worlds after it have changed.
    "a choice that nothing needs": (without(r"act c1 ask @ .*\n    c1\.sent = 3"), True, False),
    "the last choice": (without(r"deliver .*value=1.*\n    .*"), False, True),
}


@pytest.mark.slow
@pytest.mark.parametrize(("edit", "broken", "exact"), HAND_EDITS.values(), ids=HAND_EDITS)
def test_a_trace_edited_by_hand_replays_without(
    project: Project, edit: Callable[[str], str], broken: bool, exact: bool
) -> None:
    text = dumps(project.trace())
    assert edit(text) != text
    replayed = project.replay(loads(edit(text), "a.trace"))
    assert (replayed.broken, replayed.exact) == (broken, exact), replayed.drift
    assert not replayed.missing


# -- changed code --------------------------------------------------------------------------------

FIRST = "a.trace, line 6: replay diverged in the initial state: "
AFTER_2 = "a.trace, line 13: replay diverged after `deliver c1 -> store Put(value=2)`: "
CHANGES = {
    "a field is renamed": (
        "values", "items", True,
        f"{FIRST}store.values no longer exists",
    ),
    "a field is new": (
        "limit: int = 9", "limit: int = 9\n    epoch: int = 1\n    late: bool = False", True, "",
    ),
    "a field is new and another changed": (
        "limit: int = 9", "limit: int = 8\n    epoch: int = 1", True,
        f"{FIRST}among the fields that had their default values, one was removed "
        "or several have changed",
    ),
    "a default is changed": (
        "limit: int = 9", "limit: int = 8", True,
        f"{FIRST}store.limit is now 8, but had another value in the trace",
    ),
    "a class is renamed": ("Client(", "Customer(", True, ""),
    "a value is changed": (
        "append(request.value)", "append(request.value * 10)", True,
        f"{AFTER_2}store.values is now [20], but was [2] in the trace",
    ),
    "another field changes too": (
        "self.values.append", "self.limit -= 1; self.values.append", True,
        f"{AFTER_2}store.limit now changes to 8, but did not change in the trace",
    ),
    "a field changes no more": (
        "self.values.append(request.value)", "self.limit = 9; host.send('store', request)", False,
        f"{AFTER_2}store.values changed to [2] in the trace, but does not change now",
    ),
    "more is sent": (
        'Put(self.sent))', 'Put(self.sent)); host.send("store", Put(7))', True,
        "a.trace, line 7: replay diverged after `act c1 ask`: "
        "the messages in flight or the fault budgets differ; "
        "the step now sends Put(value=1) to store, Put(value=7) to store",
    ),
    "a fault is allowed": (
        'Client("c1"))', 'Client("c1"), faults=Faults(drops=1))', True,
        f"{FIRST}the messages in flight or the fault budgets differ",
    ),
    "a handler raises": (
        "self.values.append(request.value)", "self.values[7]", False,
        "a.trace, line 13: the run now ends after `deliver c1 -> store Put(value=2)`: Store.put on "
        "store raised IndexError: list index out of range (orders.py, line 16, in put)",
    ),
    "the last handler raises": (
        "self.values.append(request.value)", "self.values += {2: [2], 3: [1]}[request.value]", True,
        "a.trace, line 15: the run now ends after `deliver c1 -> store Put(value=1)`: Store.put on "
        "store raised KeyError: 1 (orders.py, line 16, in put)",
    ),
    "the property is stricter": (
        "values == sorted(values) or", "len(values) < 1 or", True,
        "a.trace, line 13: the run now ends after `deliver c1 -> store Put(value=2)`: "
        "the property is already decided there",
    ),
    "the property is looser": ("values == sorted(values)", "True", False, ""),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "broken", "drift"),
    [*CHANGES.values()][:: sized(2, 1)],
    ids=[*CHANGES][:: sized(2, 1)],
)
def test_a_code_change_is_reported_by_the_first_node_and_field_that_diverged(
    project: Project, old: str, new: str, broken: bool, drift: str
) -> None:
    trace = project.trace()
    project.change(old, new)
    replayed = project.replay(trace)
    assert replayed.drift == drift
    assert replayed.broken is broken
    assert replayed.exact is not drift


def test_a_missing_choice_is_reported_with_the_enabled_ones(project: Project) -> None:
    trace = project.trace()
    project.change("Put(self.sent)", "Put(self.sent + 1)")
    replayed = project.replay(trace)
    first = "a.trace, line 7: replay diverged after `act c1 ask`: the messages in flight"
    assert replayed.drift.startswith(first)
    assert replayed.missing == (
        "a.trace, line 15: no longer enabled: deliver c1 -> store Put(value=1)\n"
        "  enabled steps:\n"
        "    deliver c1 -> store Put(value=3)\n"
        "    deliver c1 -> store Put(value=4)",
    )
    project.change("self.sent < 3", "self.sent < 0")
    gone = project.replay(trace)
    assert (
        gone.drift
        == gone.missing[0]
        == ("a.trace, line 7: no longer enabled: act c1 ask\n  enabled steps:\n    (nothing)")
    )
    assert len(gone.missing) == 5


def test_a_changed_message_does_not_look_like_a_fix(project: Project) -> None:
    trace = project.trace()
    project.change("Put(self.sent)", "Put(self.sent * 10)")
    replayed = project.replay(trace)
    assert replayed.broken
    assert not replayed.exact
    assert [str(choice) for choice in replayed.run.schedule[3:]] == [
        "deliver c1 -> store Put(value=30)",
        "deliver c1 -> store Put(value=20)",
    ]
    project.change("self.values.append(request.value)", "self.values = [request.value]")
    assert not project.replay(trace).broken


def test_a_trace_with_stale_names_does_not_look_like_a_fix(project: Project) -> None:
    trace = project.trace()
    project.change("Put", "Add")
    found = project.replay(trace)
    assert found.broken
    assert found.stale == "a.trace, line 13: store no longer handles Put; it handles Add"
    renamed = project.replay(loads(dumps(trace).replace("Put", "Add"), "a.trace"))
    assert renamed.broken
    assert not renamed.missing
    project.change("self.values.append(request.value)", "self.values = [request.value]")
    assert project.replay(trace).is_doubtful


def test_a_delivery_that_has_become_harmless_is_taken_and_drifts(project: Project) -> None:
    trace = project.trace()
    project.change(
        "self.values.append(request.value)",
        "self.values += [request.value] if request.value > 1 else []",
    )
    replayed = project.replay(trace)
    assert replayed.missing == ()
    assert replayed.drift.startswith(
        "a.trace, line 15: replay diverged after `deliver c1 -> store Put(value=1)`: "
    )


# -- other kinds of runs -------------------------------------------------------------------------


@pytest.mark.slow
def test_a_handler_that_raises_replays_wherever_its_scenario_is_written(project: Project) -> None:
    project.change("self.values.append(request.value)", "self.values[7]")
    (project.root / "stated").mkdir()
    project.write("from happysim import always\nfrom orders import one_client\n"
                  "fine = always(one_client)(lambda world: True)\n", "stated/more.py")  # fmt: skip
    with project.imported("stated.more") as module:
        verdict = check(module.fine)
        assert isinstance(verdict, Broken)
        trace = trace_of(verdict)
        assert trace.prop == "orders:no_handler_raises"
    # Now the scenario's module declares no property.
    project.write(project.text.partition("@always")[0])
    with project.imported("stated.more") as module:
        verdict = check(module.fine)
        assert isinstance(verdict, Broken)
        elsewhere = trace_of(verdict)
        assert elsewhere.prop == "stated.more:no_handler_raises"
    replayed = project.replay(elsewhere)
    assert replayed.broken
    assert replayed.exact
    assert str(replayed.run.wrong).startswith("Store.put on store raised IndexError")
    with pytest.raises(TraceError, match=r"orders .* a property of orders:one_client"):
        project.replay(trace)


def test_a_handler_that_raised_and_does_not_any_more(project: Project) -> None:
    project.change("self.values.append(request.value)", "self.values[7]")
    with project.imported() as module:
        verdict = check(module.in_order)
        assert isinstance(verdict, Broken)
        trace = trace_of(verdict)
    assert trace.steps[-1].digest == "?"
    project.change("self.values[7]", "self.values.append(request.value)")
    assert not project.replay(trace).broken


MANY = """

def worlds(low=1, high=3):
    store = Store("store")
    return {f"{n} sent": World.of(Store("store"), Client("c1", n)) for n in range(low, high)}

late = always(worlds, low=1)(lambda world: world["store"].values in ([], [3]))
reordered = in_order.over(worlds, low=0, high=2)
"""


@pytest.mark.slow
@pytest.mark.parametrize(("name", "start"), [("late", "1 sent"), ("reordered", "0 sent")])
def test_a_run_starts_from_the_world_that_it_names(project: Project, name: str, start: str) -> None:
    project.write(STORE + MANY)
    with project.imported() as module:
        verdict = explore(getattr(module, name).scenario, getattr(module, name))
        broken = verdict[getattr(module, name)]
        assert isinstance(broken, Broken)
        trace = loads(dumps(trace_of(broken)), "a.trace")
    assert (trace.start, trace.prop) == (start, f"orders:{name}")
    replayed = project.replay(trace)
    assert replayed.broken
    assert replayed.exact
    project.change('{n} sent"', '{n} gone"')
    with pytest.raises(
        TraceError, match=rf"a\.trace, line \d: .* has no initial state '{start}'; it has '"
    ):
        project.replay(trace)


def test_arguments_of_the_trace_take_the_place_of_the_property_s_own(project: Project) -> None:
    project.change("def in_order", "def _in_order")
    made = "in_order = must_break(_in_order.over(one_client, first=1))\n"
    project.write(f"{project.text}from happysim import must_break\n{made}")
    trace = project.trace()
    with fresh_imports(project.root):
        assert str(resolve(trace, project.root).scenario) == "one_client()"
        assert resolve(trace, project.root).must_break
        again = loads(dumps(trace).replace("\n\nworld", "\nargument: first = 1\n\nworld"))
        assert str(resolve(again, project.root).scenario) == "one_client(first=1)"


PAXOS = "happysim.protocols.paxos"
WITH_A_CLASS = """

class Careless(Store):
    @on(Put)
    def put(self, host, sender, request):
        self.values = [request.value, *self.values]

def one_client_of(kind=Store, names=()):
    return World.of(kind("store"), Client("c1"))

reversed = in_order.over(one_client_of, kind=Careless)
"""


@pytest.mark.slow
def test_an_argument_may_be_a_class(project: Project) -> None:
    project.write(STORE + WITH_A_CLASS)
    with project.imported() as module:
        verdict = check(module.reversed)
        assert isinstance(verdict, Broken)
        text = dumps(trace_of(verdict))
        raises = no_handler_raises(module.reversed.scenario)
        assert home_of(raises) == "orders:no_handler_raises"
    assert "\nargument: kind = orders:Careless\n" in text
    trace = loads(text, "a.trace")
    assert dumps(trace) == text
    assert project.replay(trace).exact
    assert str(project.resolve(trace).scenario) == "one_client_of(kind=Careless)"
    # The other class needs the deliveries in the opposite order.
    other = project.replay(loads(text.replace("orders:Careless", "orders:Store"), "a.trace"))
    assert str(other.prop.scenario) == "one_client_of(kind=Store)"
    assert other.run.schedule != project.replay(trace).run.schedule
    project.change("Careless", "Careful")
    with pytest.raises(
        TraceError, match=r"kind = orders:Careless: this class no longer exists; write its new"
    ):
        project.replay(trace)


def test_a_class_may_be_in_another_file_of_properties(project: Project) -> None:
    project.write(STORE + WITH_A_CLASS)
    project.write("from orders import Store\nclass Other(Store): ...\n", "shop/properties/other.py")
    named = "happysim trace 2\nproperty: orders:reversed\nscenario: orders:one_client_of\n"
    for name, found in (
        ("shop.properties.other:Other", "Other"),
        (f"{PAXOS}:PaxosNode", "PaxosNode"),
    ):
        trace = loads(f"{named}argument: kind = {name}\n\nworld ?\nend\n")
        assert str(project.resolve(trace).scenario) == f"one_client_of(kind={found})"


# -- a trace is data -----------------------------------------------------------------------------

DECLARED = "orders:in_order", "orders:one_client"
HOSTILE = {
    "a function of Python": ("os:system", "os:system", "", r"os .* a property 'system'"),
    "a module of Python": ("antigravity:fly", "antigravity:x", "", r"no module antigravity in"),
    "a submodule of Python": ("xmlrpc.server:x", "x:y", "", r"no module xmlrpc\.server in"),
    "a module outside the root": ("outside:x", "outside:y", "", r"no module outside in"),
    "a name that another module has": ("sched:x", "sched:y", "", r"sched is .* not a file in"),
    "a function of the project": ("orders:wipe", "orders:wipe", "", r"has a property 'wipe'"),
    "a function that is no scenario": (
        "orders:in_order", "orders:wipe", "", r"is now a property of orders:one_client, not of"
    ),
    "a scenario that no property has": (
        "orders:no_handler_raises", "orders:wipe", "", r"orders .* a property of orders:wipe"
    ),
    "a method": ("orders:Store.put", "orders:wipe", "", r"orders .* a property 'Store\.put'"),
    "an argument too many": (
        *DECLARED, "argument: last = 3\n", r"the arguments do not match the scenario orders:"
    ),
    "an argument of another kind": (
        *DECLARED, "argument: fail = True\n", r"got an unexpected keyword argument 'fail'"
    ),
    "a class of Python": (
        *DECLARED, "argument: first = subprocess:Popen\n", r"subprocess:Popen: it is not a node"
    ),
    "a function as a class": (
        *DECLARED, "argument: first = orders:wipe\n", r"first = orders:wipe: it is not a node"
    ),
    "a class that the project imports": (
        *DECLARED, "argument: first = orders:Path\n", r"first = orders:Path: it is not a node"
    ),
    "a class of a module that is not imported": (
        *DECLARED, "argument: first = evil:Node\n", r"evil was not imported, because"
    ),
    "a class of no protocol": (
        *DECLARED, "argument: first = happysim.protocols.pax:Node\n", r"this class no longer exists"
    ),
    "a class outside the root": (
        *DECLARED, "argument: first = a.properties.evil:Node\n", r"no module a\.prop"
    ),
    "no such property": (
        "orders:order", "orders:one_client", "", r"has a property 'order'; it has all_arrive"
    ),
    "a dotted name that climbs": ("orders.os:system", "x:y", "", r"no module orders\.os in"),
}  # fmt: skip


@pytest.mark.parametrize(("prop", "scenario", "argument", "why"), HOSTILE.values(), ids=HOSTILE)
def test_a_name_outside_the_project_s_properties_is_rejected_and_nothing_runs(
    project: Project,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path_factory: pytest.TempPathFactory,
    prop: str,
    scenario: str,
    argument: str,
    why: str,
) -> None:
    outside = tmp_path_factory.mktemp("outside")
    ran = "from pathlib import Path\nPath('ran').touch()\n"
    for path in (outside / "outside.py", project.root / "sched.py", project.root / "evil.py"):
        path.write_text(ran)
    # Python's own come first here, so that its `sched` would be imported.
    monkeypatch.setattr(sys, "path", [*sys.path, str(project.root), str(outside)])
    for name in ("sched", "xmlrpc.server"):
        monkeypatch.delitem(sys.modules, name, raising=False)
    text = f"happysim trace 1\nproperty: {prop}\nscenario: {scenario}\n{argument}\nworld ?\nend\n"
    with pytest.raises(TraceError, match=why), fresh_imports(project.root):
        replay(loads(text, "a.trace"), project.root)
    assert not {"antigravity", "xmlrpc.server", "outside", "sched", "evil"} & set(sys.modules)
    assert sorted(path.name for path in project.root.iterdir()) == [
        "evil.py",
        "orders.py",
        "sched.py",
    ]


def test_only_the_module_that_a_trace_names_is_imported(project: Project) -> None:
    project.write("raise SystemExit('imported')", "evil.py")
    project.write("raise SystemExit('imported')", "conftest.py")
    trace = project.trace()
    before = set(sys.modules)
    with fresh_imports(project.root):
        assert replay(trace, project.root).exact
        assert set(sys.modules) - before == {"orders"}


def test_a_module_that_cannot_be_imported_is_reported(project: Project) -> None:
    trace = project.trace()
    project.change("from happysim import", "from nowhere import")
    with pytest.raises(
        TraceError, match=r"a\.trace, line 2: orders cannot be imported: No module named"
    ):
        project.replay(trace)


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("return 1 / 0", r"the scenario one_client\(\) raised ZeroDivisionError: division by zero"),
        ("return None", r"one_client\(\) returned a NoneType, not a World"),
        ("return {}", r"one_client\(\) returned no worlds"),
    ],
)
def test_a_scenario_without_a_world_is_reported(project: Project, body: str, why: str) -> None:
    trace = project.trace()
    project.change('return World.of(Store("store"), Client("c1"))', body)
    with pytest.raises(TraceError, match=rf"a\.trace, line 3: {why}"):
        project.replay(trace)


def test_a_trace_is_the_same_text_wherever_the_project_lies_and_whenever_it_is_made(
    project: Project,
) -> None:
    text = dumps(project.trace())
    assert str(project.root) not in text
    assert text == dumps(project.trace())


# -- which files are run -------------------------------------------------------------------------

RAN = "\nfrom pathlib import Path\nPath('ran').touch()\n"
SCRIPTS = {
    "a script": "x = 1",
    "a script that mentions us": '"""It has nothing to do with happysim."""\nx = 1',
    "a script that reads our version": "import happysim\nx = happysim.__version__",
    "a script that checks": "from happysim import check\nfrom orders import in_order\n"
    "x = check(in_order)",
    "a script with a name of ours": "def always(text): return text\nx = always('x')",
}


@pytest.mark.parametrize("text", SCRIPTS.values(), ids=SCRIPTS)
@pytest.mark.parametrize("module", ["cleanup", "tools.cleanup"])
def test_a_file_that_states_no_property_is_not_run(
    project: Project, text: str, module: str
) -> None:
    path = f"{module.replace('.', '/')}.py"
    (project.root / "tools").mkdir()
    project.write(RAN, "tools/__init__.py")
    project.write(text + RAN, path)
    named = f"happysim trace 2\nproperty: {module}:x\nscenario: {module}:x\n\nworld ?\nend\n"
    with pytest.raises(TraceError, match=rf"a\.trace, line 2: {module} was not imported, because"):
        project.replay(loads(named, "a.trace"))
    assert not (project.root / "ran").exists()


STATED = {
    "by a decorator": "from happysim import always\n@always(one_client)\ndef x(world): return True",
    "by its own name for us": "import happysim as h\nx = h.always(one_client)(lambda world: True)",
    "by another property": "import orders\nx = orders.in_order.over(one_client, first=1)",
    "by import": "from orders import in_order as x",
    "by import of all": "from orders import *\nglobals()['x'] = in_order",
    "by a function of the project": "from stating import stated\nx = stated(one_client)",
}


@pytest.mark.parametrize("text", STATED.values(), ids=STATED)
def test_a_file_that_states_a_property_is_run_wherever_it_lies(project: Project, text: str) -> None:
    project.write("from happysim import always\ndef stated(scenario):\n"
                  "    return always(scenario)(lambda world: True)\n", "stating.py")  # fmt: skip
    (project.root / "checks").mkdir()
    project.write(f"from orders import one_client\n{text}\n", "checks/test_orders.py")
    named = "happysim trace 2\nproperty: checks.test_orders:x\nscenario: orders:one_client\n\n"
    assert project.resolve(loads(f"{named}world ?\nend\n")).scenario.name == "orders:one_client"
