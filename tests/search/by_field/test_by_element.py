"""The cache by element against uncached runs, and the work that it saves."""

from __future__ import annotations

import runpy
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from happysim import Node, World, action, always, bfs, explore
from happysim.errors import ProtocolError
from happysim.kernel import by_field
from happysim.kernel.switch import VARIABLE
from happysim.model.actions import Action
from happysim.sandbox.code_observer import TRACES_ALL_CODE
from happysim.search.by_field import search
from happysim.search.by_field.checks import FieldChecks
from happysim.search.by_field.model import OneNodeModel
from happysim.step.element_steps import ElementSteps
from happysim.step.field_steps import FieldSteps
from properties.support.sizes import sized
from tests.search.by_field.element_models import source_of
from tests.support.kernels import NATIVE_IS_BUILT, one_kernel

pytestmark = [one_kernel, pytest.mark.skipif(not NATIVE_IS_BUILT, reason="it is native only")]


@pytest.fixture(autouse=True)
def native(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "native")
    monkeypatch.setattr(search, "SMALL", 2)


def shown(state: tuple[int, ...], result: Any) -> Any:
    """Return the columns that `result` has read, in order, and its successors of `state`."""
    if result is None:
        return None
    writes = [dict(zip(each[::2], each[1::2], strict=True)) for each in result[1]]
    return [*result[0]], [dict(enumerate(state)) | each for each in writes]


def test_each_answer_of_the_cache_is_that_of_an_uncached_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    outcomes, evaluate, counts = ElementSteps.outcomes, FieldChecks.evaluate, Counter[str]()

    def checked_outcomes(steps: Any, action: Any, state: tuple[int, ...]) -> Any:
        # A copy of the state, so that no helper's result is shared.
        expected = FieldSteps.outcomes(steps, action, (*state,)[:1] + state[1:])
        result = outcomes(steps, action, state)
        assert shown(state, result) == shown(state, expected), (path, action.name)
        counts["steps"] += result is not None
        return result

    def checked_evaluate(checks: Any, index: int, numbers: Any) -> Any:
        reads, passed = evaluate(checks, index, numbers)
        expected: dict[int, None] = {}
        assert passed == checks._passes(checks._checks[index], numbers, expected), (path, index)
        assert [*reads] == [*expected], (path, index)
        counts["checks"] += 1
        return reads, passed

    monkeypatch.setattr(by_field, "CACHE", (0, 0))  # The trees of whole fields then always miss.
    # Otherwise the kernel takes the hits without a call of `outcomes`.
    monkeypatch.setattr(
        OneNodeModel, "elements", property(lambda _: None, lambda *_: None), raising=False
    )
    monkeypatch.setattr(ElementSteps, "outcomes", checked_outcomes)
    monkeypatch.setattr(FieldChecks, "evaluate", checked_evaluate)
    seeds = range(1000, 1000 + sized(3, 80))
    for seed in seeds:
        path = tmp_path / f"model_{seed}.py"
        path.write_text(source_of(seed))
        model = runpy.run_path(str(path))
        with suppress(ProtocolError):  # Some models share a mutable value.
            assert explore(model["scenario"], *model["PROPERTIES"], by=bfs(), max_worlds=100).worlds
    assert min(counts["steps"], counts["checks"]) > 20 * len(seeds), counts


EACH = range(9)
USES = {
    "list": ("[0] * 9", "not s.f[i]", "s.f[i] = 1"),
    "negative index": ("[0] * 9", "s.f[i - 9] < len(s.f) - 8", "s.f[i - 9] += 1"),
    "nested": ("[{'x': 0} for _ in EACH]", "not s.f[i]['x']", "s.f[i]['x'] = 1"),
    "tuple": ("tuple([] for _ in EACH)", "not s.f[i]", "s.f[i].append(0)"),
    "dict": ("dict.fromkeys(EACH, 0)", "s.f.get(i) == 0", "s.f[i] = 1"),
    "dict that shrinks": ("dict.fromkeys(EACH)", "i in s.f", "del s.f[i]"),
    "set": ("set()", "('m', i) not in s.f", "s.f.add(('m', abs(i)))"),
    "set with |=": ("set()", "not s.f.issuperset({i})", "s.f |= {i}"),
    "set that shrinks": ("set(EACH)", "i in s.f", "s.f.remove(i)"),
    "frozenset": ("frozenset(EACH)", "i in s.f", "s.f = s.f - {i}"),
}


@pytest.mark.parametrize(
    "use",
    USES,
)
def test_code_runs_once_for_each_value_of_the_element_that_it_reads(
    use: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, guard, step = USES[use]
    names = {"Node": Node, "action": action, "Any": Any, "EACH": EACH}
    source = [
        "class Bits(Node):",
        f"    f: Any = {first}",
        f"    @action(over=EACH, when=lambda s, i: {guard})",
        f"    def flip(s, host, i): {step}",
        f"invariant = lambda w: (lambda s, i: {guard})(w['n'], 0) in (False, True)",
    ]
    exec("\n".join(source), names)
    bits, invariant = names["Bits"], names["invariant"]
    runs = Counter[str]()
    for kind, name in (Action, "enabled_rows"), (FieldChecks, "_passes"):
        real = getattr(kind, name)
        monkeypatch.setattr(kind, name, lambda *a, f=real, n=name: runs.update([n]) or f(*a))
    prop = always(lambda: World.of(bits("n"), allows=["state:runs"]))(invariant)
    report = explore(prop.scenario, prop, by=bfs())
    assert (report.worlds, report.steps) == (2**9, 9 * 2**8)
    # Two values of nine elements, and two more runs for every 61st state, to check determinism.
    # On Python 3.11 a miss also runs on plain values, for the observer of code.
    per_miss = 2 if TRACES_ALL_CODE else 1
    assert runs["enabled_rows"] <= per_miss * 2 * 9 + 2 * (2**9 // 61)
    assert runs["_passes"] == 2
