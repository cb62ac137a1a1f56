"""A bug of happysim is never a violation, and an error of the user still is."""

from dataclasses import replace

import pytest

from happysim import (
    Node,
    PropertyError,
    ScenarioError,
    World,
    action,
    always,
    bfs,
    check,
    guided,
    message,
    on,
    replay,
    simulated,
    uniform,
)
from happysim.errors import InternalError
from happysim.front.cli import main
from happysim.invariants import agreement
from properties.support.sizes import sized

STRATEGIES = [
    bfs(),
    *sized([], [uniform(1, 1), guided(1, runs=1, workers=1)]),
    replay(["act a call"]),
    simulated(1, 1, workers=1),
]


@message
class Ping:
    pass


class Caller(Node):
    decided: int | None = None

    @action(when=lambda self: self.decided is None)
    def call(self, host):
        self.decided = 1
        self.use(host)

    def use(self, host):
        host.send(self.name, Ping())

    @on(Ping)
    def take(self, host, sender, ping):
        pass


def pair(kind=Caller):
    return World.of(kind("a"), Caller("b"))


def as_a_command_does(prop, by):
    """Check `prop` with errors turned into counterexamples, like `happysim check` and pytest."""
    return check(replace(prop, scenario=replace(prop.scenario, errors={})), by=by)


@pytest.mark.parametrize("by", STRATEGIES, ids=repr)
def test_a_bug_under_a_handler_is_not_a_violation(by, monkeypatch):
    monkeypatch.delattr("happysim.model.host.freeze_plain")
    monkeypatch.delattr("happysim.sim.runtime.host.freeze_message")
    with pytest.raises(InternalError, match=r"happysim raised NameError.*host\.py, line"):
        as_a_command_does(always(pair)(lambda world: True), by)


@pytest.mark.parametrize("by", STRATEGIES, ids=repr)
@pytest.mark.parametrize("broken", ["consensus.same", "subjects.Subjects.nodes"])
def test_a_bug_in_a_standard_invariant_is_not_a_violation(by, broken, monkeypatch):
    monkeypatch.setattr(f"happysim.invariants.{broken}", None)
    with pytest.raises(InternalError, match="happysim raised TypeError"):
        as_a_command_does(agreement(pair, decided="decided"), by)


def test_a_bug_under_a_property_is_not_a_violation():
    @always(pair)
    def loses_a_name(world):
        world.tables.slot_of = None
        return world.in_flight_to("a") == ()

    with pytest.raises(InternalError, match="happysim raised AttributeError"):
        as_a_command_does(loses_a_name, bfs())


def test_the_command_reports_an_error_and_saves_no_trace(tmp_path, monkeypatch, capsys):
    (tmp_path / "internal_bug.py").write_text(
        f"from happysim import always\nfrom {__name__} import pair\n"
        "anything = always(pair)(lambda world: True)\n"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.delattr("happysim.model.host.freeze_plain")
    assert main(["check", "internal_bug.py"]) == 2
    assert "a bug in happysim" in " ".join("".join(capsys.readouterr()).split())
    assert not list(tmp_path.rglob("*.trace"))


MISUSES = [
    lambda host: host.send("nobody", Ping()),
    lambda host: host.send("b"),
    lambda host: host.broadcast(Ping(), to=5),
    lambda host: host.choose(5),
    lambda host: host.choose(None),
    lambda host: host.respond(1, to="b"),
    lambda host: host.set_timer([], seconds="soon"),
    lambda host: host.nothing,
    lambda host: {}["key"],
]


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), simulated(1, 1, workers=1)], ids=repr)
def test_a_misuse_in_a_handler_is_the_users(by):
    for misuse in MISUSES:
        kind = type("Misusing", (Caller,), {"use": staticmethod(misuse)})
        assert as_a_command_does(always(pair, kind=kind)(lambda world: True), by).broken


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), simulated(1, 1, workers=1)], ids=repr)
def test_a_misuse_in_a_property_is_the_users(by):
    for function in (
        lambda world: world["nobody"],
        lambda world: world[[]],
        lambda world: world.nodes("a"),
        lambda world: world["a"].nothing,
        lambda world: world.in_flight_to(None),
    ):
        prop = always(pair)(lambda world, misuse=function: not world["a"].decided or misuse(world))
        assert as_a_command_does(prop, by).broken
    with pytest.raises(PropertyError):
        check(always(pair)(lambda world, other: True), by=by)
    for accessor in ("decided.nothing", lambda node: {}[node.name]):
        with pytest.raises(ScenarioError, match="decided= raised"):
            check(agreement(pair, decided=accessor), by=by)
