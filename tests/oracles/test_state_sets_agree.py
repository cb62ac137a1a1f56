"""On random protocols, the search over sets of local states agrees with `bfs()`.

`state_sets_comparison.py` has the comparisons. With `-s`, the first test prints their counts.
`state_sets_tally.py` is the command for larger samples.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from itertools import cycle
from pathlib import Path

import pytest

from happysim.kernel.switch import VARIABLE
from properties.support.sizes import sized
from tests.oracles.models.families import FAMILIES
from tests.oracles.state_sets_comparison import Case
from tests.oracles.state_sets_modes import UNCONFIRMED
from tests.support.kernels import needs_native, one_kernel

pytestmark = one_kernel

# The costliest of the first protocols. Each takes as long as several of the others.
LARGE = {3, 6, 11, 12, 13}
# Each of these protocols shows a planted fault, and the last has bounded proofs.
SENSITIVE = [56, 229, 269, 426]
SMALL = [seed for seed in range(17) if seed not in LARGE]
SEEDS = sized(SMALL, [*range(90)]) + SENSITIVE
_PRINTS_OUTCOMES = """
import sys
from tests.oracles.state_sets_comparison import Case
from tests.oracles.models.families import FAMILIES
for seed in range(int(sys.argv[1])):
    for family in FAMILIES:
        print(*Case(seed, family).outcome(is_fresh=True), sep="\\n")
"""


def test_verdicts_and_reachable_combinations_are_those_of_bfs() -> None:
    tally: Counter[str] = Counter()
    for seed in SEEDS:
        tally += Case(seed).compare()
    print(*(f"{name}: {count}" for name, count in sorted(tally.items())), sep="\n")  # noqa: T201
    assert not tally[UNCONFIRMED]
    assert tally["both decided"] >= len(SEEDS) / 2
    assert tally["exact sets equal"] >= len(SEEDS) / 2
    assert min(tally["both Holds"], tally["both Broken"]) >= len(SEEDS)
    rare = ["exact steps equal", "loose sets include", "bounded proofs", "default proofs by sets"]
    rare += sized([], ["warnings", "witnesses beyond bfs", "bounded proofs of false properties"])
    assert [each for each in rare if not tally[each]] == []


@pytest.mark.parametrize(
    ("family", "exercised"),
    [
        ("ordered", "ordered: proved"),
        ("tcp", "tcp: run replayed"),
        ("voting", "attempts finished with free messages"),
        ("gossip", "converges: proved"),
        ("ticking", "free Broken"),
        ("calling", "tcp: run replayed"),
    ],
)
def test_the_other_families_agree_with_bfs(family: str, exercised: str) -> None:
    tally: Counter[str] = Counter()
    for seed in sized(range(1, 4), range(40)):
        tally += Case(seed, family, is_light=sized(True, False)).compare()
    assert tally[exercised]
    assert not tally[UNCONFIRMED]


@pytest.mark.slow
@needs_native
def test_neither_the_kernel_nor_an_earlier_search_changes_a_result(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for seed, family in zip(sized(range(7), range(28)), cycle(["phased", *FAMILIES])):
        monkeypatch.setenv(VARIABLE, "native")
        case = Case(seed, family, is_light=sized(True, False))
        expected = case.outcome(is_fresh=True)
        assert case.outcome(is_fresh=False) == expected
        monkeypatch.setenv(VARIABLE, "reference")
        assert case.outcome(is_fresh=False) == expected


@pytest.mark.slow
def test_no_hash_seed_changes_a_result() -> None:
    def outcomes(hash_seed: str) -> list[str]:
        command = [sys.executable, "-c", _PRINTS_OUTCOMES, str(sized(1, 4))]
        environment = os.environ | {"PYTHONHASHSEED": hash_seed}
        root = Path(__file__).parents[2]
        return subprocess.check_output(command, cwd=root, env=environment, text=True).splitlines()

    assert outcomes("1") == outcomes("12345")
