"""A misuse of the API is an error at the user's line, and a bug of the protocol is a violation."""

from __future__ import annotations

import linecache
import sys
import traceback
from collections.abc import Callable, Iterator
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Any

import pytest

from happysim import Broken, Node, check
from happysim.errors import HappysimError, ProtocolError
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.sim.simulated_strategy import Simulated
from happysim.spec.property import Property, PropertyError
from happysim.spec.verdict import without_doubts
from happysim.testing import verify

MODEL = """
import functools
from happysim import Node, Script, World, action, always, call, message, on, remote, sleep
from happysim import step_always

@message
class Ping:
    count: int

@message
class Untyped:
    count = 0

def logged(handler):
    @functools.wraps(handler)
    def wrapper(*arguments):
        return handler(*arguments)
    return wrapper

def without_sender(handler):
    @functools.wraps(handler)
    def wrapper(self, host, sender, message):
        return handler(self, host, message)
    return wrapper

class Store(Node):
    value: int = 0

    @remote
    def put(self, host, value):
        self.value = value

    def local(self, host):
        return self.value

class Peer(Node):
    count: int = 0
    leader: object = None
    heard: set[str] = {}

    def on_start(self, host):
        host.broadcast(Ping(1))
        host.set_timer("beat")

    @on(Ping)
    def hear(self, host, sender, ping):
        self.count = ping.count

    @on.timer("beat")
    def beat(self, host):
        pass

    @action(when=lambda self: self.count == 1)
    def go(self, host):
        self.count = 0

class Leader(Node):
    def on_start(self, host):
        host.broadcast(Ping(1), to=["a"])

def user():
    yield sleep(1)

def pair():
    return World.of(Peer("a"), Peer("b"), Store("store"), Leader("l"), Script("u", user))

@always(pair)
def small(world):
    return world["a"].count <= 1
"""
HEAR = "def hear(self, host, sender, ping):"
BODY = "self.count = ping.count"
CONDITION = 'world["a"].count <= 1'

Load = Callable[..., Property]


@pytest.fixture
def load(tmp_path: Path) -> Iterator[Load]:
    """Import the model with some pairs of (old, new) text replaced, and return its property."""

    def load(*edits: tuple[str, str]) -> Property:
        source = MODEL
        for old, new in edits:
            assert source.count(old) == 1
            source = source.replace(old, new)
        path = tmp_path / "usage_model.py"
        path.write_text(source)
        spec: Any = spec_from_file_location(path.stem, path)
        module = sys.modules[path.stem] = module_from_spec(spec)
        spec.loader.exec_module(module)
        prop: Property = module.small
        return prop

    yield load
    sys.modules.pop("usage_model", None)


def simulated(prop: Property) -> Any:
    return check(prop, by=Simulated(runs=1))


def error_text(run: Callable[[], object], kind: type[Exception] = ProtocolError) -> str:
    with pytest.raises(kind) as caught:
        run()
    return error_as_text(caught.value)


CORRECT = [
    (HEAR, "def hear(self, host, sender, ping, extra=1, *, other=2):"),
    (HEAR, "def hear(self, *arguments):\n        ping = arguments[-1]"),
    (HEAR, "def hear(node, context, source, ping):\n        self = node"),
    (HEAR, "def hear(self, sender, host, ping):"),  # It uses neither.
    (HEAR, "@without_sender\n    def hear(self, host, ping):"),
    ("def beat(self, host):", "def beat(self, host, data=None):"),
    ("lambda self:", "lambda self, limit=1:"),
    (BODY, "assert not hasattr(host, 'id') and getattr(self, 'peers', 1) == 1"),
    (BODY, "try: host.send(ping)\n        except TypeError: pass"),
    (BODY, "try: self.send\n        except AttributeError: pass"),
    (BODY, "sleep = len\n        sleep('')"),
    (BODY, "request = Store.put(1)\n        host.send('store', request)"),
    ('to=["a"]', "to=host.peers"),
    ("class Leader", "class Unused(Peer):\n    def beat(self): ...\n\nclass Leader"),
]


@pytest.mark.parametrize("edit", CORRECT)
def test_correct_code_is_accepted(load: Load, edit: tuple[str, str]) -> None:
    assert without_doubts(check(load(edit))).holds


BUGS = [
    ("{}[1]", "KeyError"),
    ("assert ping.count == 0", "AssertionError"),
    ("self.leader.term", "AttributeError"),
    ("ping.term", "AttributeError"),
    ("getattr(self, f'handle_{ping.count}')", "AttributeError"),
    ("self.scratch = 1; del self.scratch\n        self.scratch", "AttributeError"),
    ("host.send('b', Ping(1 + ''))", "TypeError"),
    ("host.send(*self.leader)", "TypeError"),
    ("host.choose(self.leader)", "TypeError"),
    ("host.choose(map(len, [1]))", "TypeError"),
    ("host.choose(1 + text for text in 'ab')", "TypeError"),
    ("self.beat()", "TypeError"),
    ("Peer.beat(self)", "TypeError"),
    ("undefined", "NameError"),
    ("host.send(self.leader, ping)", "LookupError"),
    ("'text'.name", "AttributeError"),
    ("{}.add(1)", "AttributeError"),
]


@pytest.mark.parametrize(("body", "raised"), BUGS)
def test_a_bug_of_the_protocol_is_a_violation(load: Load, body: str, raised: str) -> None:
    verdict = check(load((BODY, body)))
    assert isinstance(verdict, Broken)
    assert f"raised {raised}" in verdict.reason


@pytest.mark.parametrize("run", [check, simulated])
@pytest.mark.parametrize(
    "body",
    [
        "host.send(self.leader, ping)",
        "await host.call(self.leader, Store.put(1))",
        "await host.call_all([self.leader], Store.put(1))",
    ],
)
def test_a_receiver_that_is_not_known_yet_is_a_violation(load: Load, run: Any, body: str) -> None:
    verdict = run(load((BODY, body), (HEAR, f"async {HEAR}")))
    assert isinstance(verdict, Broken)
    assert "the receiver is None" in verdict.reason


def test_a_misspelled_field_is_a_violation_that_names_the_right_one(load: Load) -> None:
    verdict = check(load((BODY, "self.cuont + 1")))
    assert isinstance(verdict, Broken)
    assert "did you mean self.count?" in verdict.reason


def test_a_bug_below_a_decorator_that_removes_an_argument_is_a_violation(load: Load) -> None:
    handler = "@without_sender\n    def hear(self, host, ping):"
    assert check(load((HEAR, handler), (BODY, "1 + ''"))).broken


IN_HANDLERS = [
    ("self.send('b', ping)", "write host.send(to, message)"),
    ("self.peers", "write host.peers"),
    ("host.set_timer('beat', repeat=True)", "again in the timer's handler"),
    ("self.votes = 1", "`votes: ... = ...`"),
    ("host.id", "did you mean host.name?"),
    ("host.schedule('beat', 1)", "did you mean host.set_timer(name)?"),
    ("host.cancel('beat')", "write host.cancel_timer('beat')"),
    ("host.random.uniform(0, 1)", "host.random.randint(low, high)"),
    ("host.send(ping)", "write host.send(to, message)"),
    ("host.send(ping, 'b')", "the name comes first"),
    ("host.send(self, ping)", "write its name"),
    ("host.broadcast(ping, to='store')", "write to=['store']"),
    ("host.set_timer(1, 'beat')", 'host.set_timer("name", seconds=1)'),
    ("host.set_timer('beat', timeout=1)", "did you mean seconds=?"),
    ("return Ping(2)", "host.reply(message)"),
    ("Store.put(1)", "`await host.call(name, Store.put(...))`"),
    ("sleep(1)", "`await host.sleep(seconds)`"),
]
BODY_LINE = MODEL.splitlines().index(f"        {BODY}") + 1


@pytest.mark.parametrize(("body", "remedy"), IN_HANDLERS)
def test_a_misuse_in_a_handler_names_its_remedy(load: Load, body: str, remedy: str) -> None:
    text = error_text(lambda: check(load((BODY, body))))
    assert remedy in text
    assert f"usage_model.py:{BODY_LINE}, in hear\n      {body}" in text


# Only the source or the likeness of names says that these are misuses.
ADVISED = [
    ("host.send('b', Ping())", "write Ping(count)"),
    ("host.send('b', Ping(cuont=1))", "did you mean count=?"),
    ("sender.name", "is already the name of a node"),
    ("sender.term", "is only the name of a node"),
    ("self.heard.add(sender)", "write set() for an empty set"),
    ("self.votes += 1", "`votes: ... = ...`"),
    ("self.host.name", "write `host`"),
    ("self.is_up", "only a property can read that"),
    ("host.count = 1", "state belongs in the fields"),
    ("host.peers()", "without parentheses"),
    ("host.choose[1, 2]", "write host.choose(options)"),
    ("host['b']", "host.peers has their names"),
    ("host.choose(3)", "write host.choose(options)"),
    ("host.broadcast('b', ping)", "write host.broadcast(message, to=...)"),
    ("sender.send(ping)", "only the name of a node; write host.send(to, message)"),
    ("world['b']", "only a property gets `world`"),
    ("ping.count = 2", "dataclasses.replace(ping, count=...)"),
    ("Untyped(1)", "write `count: ... = ...`"),
    ("self.count = Store.put(1) + 1", "`await host.call(name, Store.put(...))`"),
    ("host.send('store', Store.put(host, 1))", "write Store.put(value)"),
    ("host.send('store', Store.local())", "decorate it with @remote"),
    ("self.total", "`total: ... = ...`"),
    ("self.current_count", "self.count"),
]


@pytest.mark.parametrize(("body", "remedy"), ADVISED)
def test_a_likely_misuse_is_a_violation_with_advice(load: Load, body: str, remedy: str) -> None:
    verdict = check(load((BODY, body)))
    assert isinstance(verdict, Broken)
    assert remedy in verdict.reason
    assert f"line {BODY_LINE}, in hear" in verdict.reason


@pytest.mark.parametrize(
    ("body", "is_error"),
    [("Ping(1, 2)", False), ("host.peers()", False), ("host.send(ping)", True), ("host.id", True)],
)
def test_the_outcome_does_not_depend_on_the_source(
    load: Load, tmp_path: Path, body: str, is_error: bool
) -> None:
    prop = load((BODY, body))
    (tmp_path / "usage_model.py").write_text("")
    linecache.checkcache()
    if is_error:
        assert "host." in error_text(lambda: check(prop))
    else:
        assert check(prop).broken


@pytest.mark.slow
@pytest.mark.parametrize("body", ["self.peers", "host.send(ping)", "host.send(ping, 'b')"])
@pytest.mark.parametrize(
    ("edit", "run"),
    [
        ((HEAR, HEAR), simulated),
        ((HEAR, f"async {HEAR}\n        await host.sleep(1)"), check),
        ((HEAR, f"async {HEAR}\n        await host.sleep(1)"), simulated),
    ],
)
def test_a_misuse_is_the_same_in_simulations_and_after_a_wait(
    load: Load, body: str, edit: tuple[str, str], run: Callable[[Property], object]
) -> None:
    remedy = dict(IN_HANDLERS)[body]
    text = error_text(lambda: run(load((BODY, body), edit)))
    assert remedy in text
    assert f"in hear\n      {body}" in text


@pytest.mark.parametrize(
    ("body", "remedy"),
    [
        ("await host.until(lambda self: self.count)", "a function without parameters"),
        ("await host.call_all(['store'], Store.put(1), quorum=lambda: True)", "lambda answers:"),
        ("await host.call('store', 'put')", 'host.call("store", Store.get("k"))'),
        ("await host.call('store')", "write host.call(to, request, timeout=..., resend=...)"),
    ],
)
def test_a_wrong_argument_of_a_wait_names_its_remedy(load: Load, body: str, remedy: str) -> None:
    text = error_text(lambda: check(load((BODY, body), (HEAR, f"async {HEAR}"))))
    assert remedy in text
    assert f"in hear\n      {body}" in text


def test_a_name_that_is_taken_for_its_answer_gets_advice(load: Load) -> None:
    body = "min(await host.call_all(['store'], Store.put(1))).term"
    verdict = check(load((BODY, body), (HEAR, f"async {HEAR}")))
    assert isinstance(verdict, Broken)
    assert ".values()" in verdict.reason


@pytest.mark.parametrize("body", ["await host.send('a', Ping(1))", "await host.call('a', 'put')"])
def test_a_misuse_in_the_first_step_shows_its_own_line(load: Load, body: str) -> None:
    start = 'def on_start(self, host):\n        host.broadcast(Ping(1), to=["a"])'
    prop = load((start, f"async def on_start(self, host):\n        {body}"))
    assert f"in on_start\n      {body}" in error_text(lambda: check(prop))


@pytest.mark.parametrize("written", ["durable[int]", "durable(int)", "Annotated[int, durable]"])
def test_durable_in_a_type_names_its_remedy(load: Load, written: str) -> None:
    imports = "import step_always", "import durable\nfrom typing import Annotated"
    text = error_text(lambda: load(imports, ("value: int", f"value: {written}")), Exception)
    assert ": int = durable(0)`" in text


def test_a_type_from_a_module_named_ghost_is_not_a_mark() -> None:
    annotations = {"__annotations__": {"entry": "ghost.Entry"}, "entry": None}
    assert type("Holder", (Node,), annotations).happysim_fields == ("entry",)


def test_a_property_that_returns_a_generator_names_its_remedy(load: Load) -> None:
    prop = load((CONDITION, "(peer.count < 2 for peer in world.nodes(Peer))"))
    assert "pass it to all(...) or any(...)" in error_text(lambda: check(prop), PropertyError)


DECLARATIONS = [
    (HEAR, "def hear(self, host, ping):", "write `def hear(self, host, sender, message)`"),
    (HEAR, "async def hear(self, host, ping):", "write `def hear(self, host, sender, message)`"),
    (HEAR, "@logged\n    def hear(self, host, ping):", "(self, host, sender, message)"),
    (HEAR, "def hear(self, ping, sender, host):", "(self, host, sender, message)"),
    ("def beat(self, host):", "def beat(self):", "write `def beat(self, host)`"),
    ("def beat(self, host):", "def beat(self, host, name):", "only for the data"),
    ('set_timer("beat")', 'set_timer("beat", 7, seconds=1)', "`def beat(self, host, data)`"),
    ("def go(self, host):", "def go(self):", "write `def go(self, host)`"),
    ("def go(self, host):", "def go(self, host, amount):", "over=[...]"),
    ("def local(self, host):", "def on_start(self):", "write `def on_start(self, host)`"),
    ('@on.timer("beat")', '@on("beat")', "write @on.timer('beat')"),
    ("@on(Ping)", "@on(Ping(1))", "write @on(Ping)"),
    ("@on(Ping)", "@on", "write @on(SomeMessage)"),
    ("when=lambda self: self.count == 1", "when=lambda self, host: True", "when=lambda self: ..."),
    ("when=lambda self: self.count == 1", "lambda self: True", "@action(when=lambda self: ...)"),
    ("self.count == 1", "self.peers", "there is no host here"),
    ("self.count == 1", "host.name", "a guard gets only its node"),
    ("yield sleep(1)", "yield call(Ping(1))", "write call(to, message, timeout=...)"),
]


@pytest.mark.parametrize(("old", "new", "remedy"), DECLARATIONS)
def test_a_wrong_declaration_names_its_remedy(load: Load, old: str, new: str, remedy: str) -> None:
    with pytest.raises(ProtocolError) as caught:
        check(load((old, new)))
    assert remedy in str(caught.value)
    line = "def beat(self, host):" if "set_timer" in new else new.splitlines()[-1].strip()
    line = BODY if "ping, sender" in new else line
    assert line in "".join(traceback.format_exception(caught.value))


IN_PROPERTIES = [
    ("all(node.name for node in world.nodes)", "write world.nodes()"),
    ("len(world.nodes) > 0", "write world.nodes()"),
    ("world.nodes['a']", "world[name] the node of that name"),
    ("world.nodes.values()", "world[name] the node of that name"),
    ("world.a.count < 2", "write world['a']"),
    ("world.count < 2", "as in world['a'].count"),
    ("not world.messages", "did you mean world.in_flight?"),
    ("not world.in_flight()", "without parentheses"),
    ("all(sent.payload for sent in world.in_flight)", "mean world.in_flight[index].message?"),
    ("world['typo'].count < 2", "it has a, b, store"),
    ("world['a'].alive", "did you mean is_up?"),
    ("world['a'].is_up()", "without parentheses"),
    ("world['a']['count']", "write world['a'].count"),
    ("all(node.count < 2 for node in world.nodes())", "world.nodes(TheClass)"),
]


@pytest.mark.parametrize(("condition", "remedy"), IN_PROPERTIES)
def test_a_misuse_in_a_property_names_its_remedy(load: Load, condition: str, remedy: str) -> None:
    text = error_text(lambda: check(load((CONDITION, condition))), PropertyError)
    assert remedy in text
    assert f"\n      return {condition}" in text


@pytest.mark.parametrize(
    ("old", "new", "remedy"),
    [
        ("def small(world)", "def small()", "write `def small(world)`"),
        ("@always(pair)", "@step_always(pair)", "write `def small(before, after)`"),
        ("def small(world)", "async def small(world)", "remove `async`"),
    ],
)
def test_a_wrong_property_function_names_its_remedy(
    load: Load, old: str, new: str, remedy: str
) -> None:
    text = error_text(lambda: check(load((old, new))), PropertyError)
    assert remedy in text
    assert "def small(" in text.partition("usage_model.py:")[2]


@pytest.mark.parametrize("edit", [(BODY, "host.id"), (CONDITION, "1 // 0")])
def test_verify_raises_the_error_and_not_a_failure(load: Load, edit: tuple[str, str]) -> None:
    with pytest.raises(HappysimError) as caught:
        verify(load(edit))
    text = str(caught.value)
    assert edit[1] in text
    assert ": Error (in " in text
    assert "saved" not in text
