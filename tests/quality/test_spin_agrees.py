"""Verdicts under fairness agree with SPIN, on five models and a buggy variant of each."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from happysim import Property, check, eventually, leads_to, strongly_fair, unfair
from properties.support.sizes import sized
from tests.oracles.models import fair

PROMELA = Path(__file__).parents[1] / "oracles" / "promela"


def claim(
    scenario: Any, when: Callable[[Any], bool] | None, then: Callable[[Any], bool], *rules: Any
) -> Property:
    stated = (
        leads_to(scenario, lambda world: when(world["system"])) if when else eventually(scenario)
    )
    return stated(lambda world: then(world["system"])).assuming(*rules)


def is_over(system: Any) -> bool:
    return not any(system.active)


def is_detected(system: Any) -> bool:
    return not (system.token_at or system.token_black or system.black[0] or system.active[0])


def ever(system: Any) -> bool:
    return True


WORK = unfair("sends", "goes_passive")
EATS = claim(fair.philosophers, ever, lambda system: system.held[0] == 2)
DONE = claim(fair.alternating_bit, None, lambda system: system.acked == 2, unfair("loses"))
# By the name of its SPIN formula: a property, and whether SPIN 6.5.2 finds that it holds for the
# correct model. None holds for the variant.
CLAIMS = {
    "enters": (claim(fair.peterson, lambda it: it.at[0] == 1, lambda it: it.at[0] == 3), True),
    "somebody_eats": (claim(fair.philosophers, ever, lambda it: 2 in it.held), True),
    "the_first_eats": (EATS, False),
    "the_first_eats_if_strong": (EATS.assuming(strongly_fair("p0", "p2")), True),
    "one_token": (claim(fair.token_ring, None, lambda it: sum(map(it.can, range(4))) == 1), True),
    "detected": (claim(fair.ewd840, is_over, is_detected, WORK), True),
    "terminates": (claim(fair.ewd840, None, is_over, WORK), False),
    "done": (DONE, False),
    "done_if_strong": (DONE.assuming(unfair("loses"), strongly_fair("receives", "hears")), True),
}


def holds(prop: Property, variant: bool) -> bool:
    verdict = check(prop.over(prop.scenario, variant=variant))
    assert not verdict.unknown
    assert verdict.of.is_of_liveness, verdict
    return verdict.holds


@pytest.mark.parametrize("name", sized(["enters", "done_if_strong"], CLAIMS))
def test_the_verdicts_are_those_recorded_from_spin(name: str) -> None:
    prop, expected = CLAIMS[name]
    assert (holds(prop, False), holds(prop, True)) == (expected, False)


@pytest.mark.slow
@pytest.mark.skipif(
    not all(map(shutil.which, ("spin", "gcc"))), reason="spin or gcc is not installed"
)
@pytest.mark.parametrize("variant", [False, True])
@pytest.mark.parametrize("model", sorted(path.name for path in PROMELA.glob("*.pml")))
def test_spin_itself_agrees(model: str, variant: bool, tmp_path: Path) -> None:
    def run(*command: str) -> str:
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    shutil.copy(PROMELA / model, tmp_path)
    names = re.findall(r"^ltl (\w+):", run("spin", f"-DVARIANT={variant:d}", "-a", model), re.M)
    run("gcc", "-w", "-DNOREDUCE", "-DNFAIR=3", "-o", "pan", "pan.c")
    assert names
    for name in names:
        said = run("./pan", "-a", "-f", "-w16", "-m100000", "-N", name)
        assert "too small" not in said or "errors: 1" in said
        assert ("errors: 0" if holds(CLAIMS[name][0], variant) else "acceptance cycle (") in said, (
            name
        )
