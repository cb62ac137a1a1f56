"""A property, a suite or a report cannot stand in for a verdict, and a violation is not dropped."""

from __future__ import annotations

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    check,
    explore,
    must_break,
    no_deadlock,
    reachable,
    simulate,
)
from happysim.spec.suite import Suite


class Lamp(Node):
    lit: bool = False

    @action(when=lambda self: not self.lit)
    def light(self, host):
        self.lit = True


def lamp():
    return World.of(Lamp("a"))


_dark = always(lamp)(lambda world: not world["a"].lit)
_typed = always(lamp)(lambda world: isinstance(world["a"].lit, bool))

NO_RESULTS = {
    "property": lambda: _dark,
    "suite": lambda: Suite("lamp", [_dark]),
    "violated": lambda: explore(lamp, _typed, _dark),
    "inconclusive": lambda: explore(lamp, _typed, max_worlds=1),
    "not caught": lambda: explore(lamp, must_break(_typed)),
}


@pytest.mark.parametrize("make", NO_RESULTS.values(), ids=NO_RESULTS)
def test_asserting_it_raises(make):
    value = make()
    with pytest.raises(TypeError, match=r"\.holds"):
        assert value, "as pytest rewrites it"
    with pytest.raises(TypeError, match=r"\.holds"):
        exec("assert (\n    all([value])\n)", {"value": value})
    with pytest.raises(TypeError, match=r"\.holds"):
        bool(value)


def test_asserting_a_simulation_raises_if_it_found_a_violation():
    assert simulate(lamp, _typed, until=2)
    with pytest.raises(TypeError, match="is violated"):
        assert simulate(lamp, _dark, until=2)


def test_a_report_with_the_expected_verdicts_is_true():
    assert explore(lamp)
    assert explore(lamp, _typed, must_break(_dark))
    assert explore(lamp, reachable(lamp)(lambda world: world["a"].lit))


def test_testing_it_for_none_still_works():
    chosen, kept = _dark or None, [*filter(None, [None, _dark])]
    assert [chosen] == kept == [_dark]
    report = explore(lamp, _dark)
    with pytest.warns(UserWarning, match="Broken"):
        chosen = report or None
    assert chosen is report


def test_a_dropped_violation_warns_at_its_line():
    with pytest.warns(UserWarning, match="is violated") as caught:  # noqa: PT031
        check(_dark)
        check(_dark).holds  # noqa: B018
        verdict = check(_dark)  # noqa: F841
        explore(lamp, _dark)
        simulate(lamp, _dark, until=2)
    assert [each.lineno - caught[0].lineno for each in caught] == [0, 1, 2, 3, 4]
    assert {each.filename for each in caught} == {__file__}


def test_a_pass_or_an_expected_violation_may_be_dropped(recwarn):
    check(_typed)
    check(must_break(_dark))
    _ = check(_dark)
    assert not recwarn


def test_a_property_that_a_function_declares_and_drops_warns():
    def declare():
        @always(lamp)
        def dark(world):
            return not world["a"].lit

    with pytest.warns(UserWarning, match="dark is never checked"):
        declare()
    with pytest.warns(UserWarning, match="`@` missing"):
        always(lamp)


def test_a_complete_property_may_be_dropped(recwarn):
    no_deadlock(lamp, done=lambda world: world["a"].lit)
    assert not [each for each in recwarn if "`@` missing" in str(each.message)]


def test_a_violation_that_is_used_does_not_warn(recwarn):
    def kept_in_locals():
        verdict = check(_dark)
        return locals()

    verdict = check(_dark)
    is_broken = check(_dark).broken
    assert (verdict.broken, is_broken, kept_in_locals()["verdict"].broken) == (True, True, True)
    assert not recwarn


def test_a_dropped_violation_warns_if_the_arguments_are_unpacked():
    arguments = [_dark]
    with pytest.warns(UserWarning, match="is violated"):
        check(*arguments)
