"""A run's patches of a library reach neither other runs nor the tests after it."""

import asyncio
import calendar
import random
import sys
import textwrap
from unittest.mock import patch

import pytest

from happysim import program
from properties.support.sizes import sized
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case


def assign(new, _):
    textwrap.TextWrapper.wrap = new


PATH = "textwrap.TextWrapper.wrap"
WAYS = {
    "patch": lambda new, _: patch(PATH, new).__enter__(),
    "patch.object": lambda new, _: patch.object(textwrap.TextWrapper, "wrap", new).start(),
    "monkeypatch": lambda new, patcher: patcher.setattr(textwrap.TextWrapper, "wrap", new),
    "monkeypatch by path": lambda new, patcher: patcher.setattr(PATH, new),
    "assignment": assign,
}


# The states grow with the factorial of the number of tasks.
TEXTS, SHUFFLED = sized(("ab", "ba"), ("abc", "cab"))


async def wraps(text):
    await asyncio.sleep(1)
    textwrap.wrap(text)
    await asyncio.sleep(1)


def collector():
    seen = []
    return lambda _, text: seen.append(text) or "".join(seen)


async def patches(way, patcher, wrong):
    assert textwrap.wrap("real") == ["real"]
    way(collector(), patcher)
    await asyncio.gather(*map(wraps, TEXTS))
    order = textwrap.wrap("")
    assert sorted(order) == [*TEXTS]
    assert order != wrong
    patch.stopall()


@pytest.mark.slow
@pytest.mark.parametrize("way", [*WAYS][:: sized(4, 1)])
def test_a_patch_is_part_of_its_run_and_of_no_other(way, monkeypatch) -> None:
    assert_holds(verdict_on(program("main", patches, WAYS[way], monkeypatch, "")))
    found = verdict_on(program("main", patches, WAYS[way], monkeypatch, SHUFFLED))
    assert found.broken
    assert SHUFFLED in str(found)
    assert textwrap.wrap("real") == ["real"]
    monkeypatch.undo()
    patch.stopall()
    assert textwrap.wrap("real") == ["real"]


@patch(PATH, new_callable=collector)
async def decorated(wrap):
    await asyncio.gather(*map(wraps, "ab"))
    assert wrap(None, "") in ("ab", "ba")


@pytest.mark.slow
def test_a_patch_by_a_decorator_is_private_to_its_run() -> None:
    assert_holds(verdict_on(program("main", decorated)))
    assert textwrap.wrap("real") == ["real"]


async def counts_in_a_library(wrong):
    calendar.EPOCH += random.randrange(2)
    await asyncio.sleep(1)
    assert wrong != calendar.EPOCH


def test_a_patched_number_is_private_to_its_run() -> None:
    verdicts = [verdict_on(program("main", counts_in_a_library, 1970 + n)) for n in range(3)]
    assert [each.holds for each in verdicts] == [False, False, True]
    assert calendar.EPOCH == 1970


async def takes_turns(wrong):
    async def ask():
        await asyncio.sleep(1)
        return textwrap.TextWrapper().wrap("") or textwrap.dedent("")

    answers = await asyncio.gather(ask(), ask())
    assert sorted(answers) == [1, 2]
    assert answers != wrong, answers


@pytest.mark.parametrize("path", [PATH, slow_case("textwrap.dedent")])
@pytest.mark.parametrize("way", ["new", slow_case("side_effect"), slow_case("autospec")])
def test_an_existing_fake_is_reset_in_each_run(path, way) -> None:
    left = [2, 1]
    how = {"new": lambda *_: left.pop()} if way == "new" else {"side_effect": [1, 2]}
    with patch(path, **how, autospec=way == "autospec"):
        assert_holds(verdict_on(program("main", takes_turns, None)))
        assert "[2, 1]" in str(verdict_on(program("main", takes_turns, [2, 1])))


@pytest.mark.parametrize(
    "change",
    [
        lambda patcher: patcher.setitem(sys.modules, name="patched", value=calendar),
        lambda patcher: patcher.setitem(dic=sys.modules, name="patched", value=calendar),
        lambda patcher: patcher.delitem(sys.modules, name="patched"),
    ],
    ids=["name", "all", "delitem"],
)
def test_a_patch_of_sys_modules_by_keywords_stays_in_its_run(change, monkeypatch) -> None:
    async def main():
        assert sys.modules.get("patched") is textwrap
        change(pytest.MonkeyPatch())
        await asyncio.sleep(1)
        assert sys.modules.get("patched") is not textwrap

    monkeypatch.setitem(sys.modules, "patched", textwrap)
    assert_holds(verdict_on(program("main", main)))
    assert sys.modules.get("patched") is textwrap
