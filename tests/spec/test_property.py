"""A property returns True, False or a message. Anything else is an error that names it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from happysim import (
    Property,
    PropertyError,
    World,
    always,
    check,
    monitor,
    must_break,
    quiescent,
    reachable,
    step_always,
    together,
)
from tests.support.nodes import chain

SORTS = [always, step_always, reachable, quiescent]


def saying(sort: Any, answer: Any) -> Property:
    def said(*worlds: World) -> Any:
        return answer

    return sort(chain)(said)  # type: ignore[no-any-return]


@pytest.mark.parametrize("sort", SORTS)
@pytest.mark.parametrize(
    ("answer", "parts"),
    [(None, ["None", "return"]), ("", ["''"]), (0, ["0"]), (1, ["1"]), ([], ["[]"])],
    ids=repr,
)
def test_an_invalid_return_value_is_rejected(sort: Any, answer: Any, parts: list[str]) -> None:
    with pytest.raises(PropertyError) as refused:
        check(saying(sort, answer))
    wanted = ["property said returned", "True", "False", *parts]
    assert [part for part in wanted if part not in str(refused.value)] == []


def test_a_reachable_property_may_not_return_a_message() -> None:
    with pytest.raises(PropertyError, match=r"returned 'why'.*return True or False"):
        check(saying(reachable, "why"))


@pytest.mark.parametrize("sort", SORTS)
def test_a_property_that_raises_is_named_with_the_exception(sort: Any) -> None:
    def raising(*worlds: World) -> bool:
        return bool({}["nobody"])

    with pytest.raises(PropertyError, match=r"property raising raised KeyError: 'nobody'; a pro"):
        check(sort(chain)(raising))


def test_a_text_is_the_reason_of_the_verdict() -> None:
    assert check(saying(always, "because")).reason == "because"  # type: ignore[attr-defined]


def test_a_property_keeps_the_name_and_the_docstring_of_its_function() -> None:
    @always(chain)
    def stays(world: World) -> bool:
        """It stays."""
        return True

    assert (stays.name, stays.__doc__, stays.module) == ("stays", "It stays.", __name__)
    assert stays(chain()) is True
    assert repr(stays) == "<always stays over chain()>"


@always(chain)
def below_four(world: World) -> bool:
    return bool(world["n"].count < 4)


def test_a_property_may_be_checked_over_another_scenario() -> None:
    longer = below_four.over(chain, limit=9, name="longer")

    assert check(below_four).holds
    assert check(longer).broken
    assert longer.name == "longer"
    assert str(longer.scenario) == "chain(limit=9)"


def test_a_property_over_a_scenario_takes_its_arguments_too() -> None:
    # Arguments are used or rejected, and never dropped silently.
    assert check(below_four.over(below_four.scenario, limit=9)).broken
    longer = below_four.over(chain, limit=9)
    assert str(longer.over(longer.scenario, other=1).scenario) == "chain(limit=9, other=1)"


def test_expecting_one_property_to_break_leaves_the_original_alone() -> None:
    broken = must_break(below_four.over(chain, limit=9))
    assert broken.must_break
    assert check(broken).broken

    must_break(below_four)
    assert not below_four.must_break


def without_parentheses() -> Any:
    @always
    def stays(world: World) -> bool:
        return True

    return check(stays)


@pytest.mark.parametrize("use", [without_parentheses, lambda: always(3), lambda: always(None)])
def test_a_decorator_without_a_scenario_is_rejected(use: Callable[[], Any]) -> None:
    with pytest.raises(Exception, match=r"a scenario|@always\(scenario\)") as refused:
        use()
    assert refused.type.__module__.startswith("happysim")


@always(chain)
def below_three(world: World) -> bool | str:
    return world["n"].count < 3 or "three"


@always(chain)
def below_two(world: World) -> bool:
    return bool(world["n"].count < 2)


@step_always(chain)
def by_one(before: World, after: World) -> bool:
    return bool(after["n"].count == before["n"].count + 1)


@pytest.mark.parametrize(
    ("props", "reason"),
    [
        ((below_four, below_three), "below_three: three"),
        ((below_three, below_two), "below_two"),  # it is the first to be broken
        ((below_four, below_four), None),
        ((by_one,), None),
    ],
)
def test_a_conjunction_fails_if_a_part_does_and_names_it(
    props: tuple[Property, ...], reason: str | None
) -> None:
    every = together(chain, *props)
    verdict = check(every)
    assert (verdict.reason if verdict.broken else None) == reason  # type: ignore[attr-defined]
    assert (every.sort, every.module) == (props[0].sort, chain.__module__)
    assert all(each.name in str(every.__doc__) for each in props)


def test_a_conjunction_is_checked_over_its_own_scenario() -> None:
    every = together(chain, below_four, name="every", limit=9)
    assert (every.name, str(every.scenario)) == ("every", "chain(limit=9)")
    assert check(every).broken
    assert check(every.over(chain)).holds


def test_the_part_of_a_conjunction_that_raises_is_named() -> None:
    @always(chain)
    def raising(world: World) -> bool:
        return bool(world["nobody"])

    with pytest.raises(PropertyError, match=r"^property raising: there is no node 'nobody'"):
        check(together(chain, below_four, raising))


@pytest.mark.parametrize(
    "props",
    [
        (),
        (below_four, by_one),
        (reachable(chain)(lambda world: True),),
        (lambda world: True,),
    ],
    ids=["none", "worlds and steps", "reachable", "a function"],
)
def test_a_conjunction_needs_properties_of_one_kind(props: tuple[Any, ...]) -> None:
    with pytest.raises(PropertyError, match=r"together\(.*all be `always` or all be"):
        together(chain, *props)


def test_only_a_property_must_break() -> None:
    with pytest.raises(PropertyError, match="a function is not a property"):
        must_break(below_four.function)


def test_a_monitor_is_a_class() -> None:
    with pytest.raises(PropertyError, match=r"decorates a class.*below_four.*is not a class"):
        monitor(chain)(below_four.function)
