"""The designs of each invariant, and the mutant that each seed stands for."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator
from pathlib import Path

from tests.invariants.witnesses.comparison import Comparison, compare
from tests.invariants.witnesses.mutation import draw_mutant

INVARIANTS = ("single_leader_per_term", "fencing_monotonic", "converges")

# After this many draws any mutant will do, because some designs have few of the preferred kind.
_CHOOSY_DRAWS = 8
# A design that needs more draws has run out of mutants.
_MOST_DRAWS = 2_000


def designs_of(invariant: str) -> list[Path]:
    return sorted(Path(__file__).with_name("designs").joinpath(invariant).glob("*.py"))


def compare_mutants(invariant: str, seeds: Iterable[int]) -> Iterator[Comparison]:
    """Yield the comparison of a different mutant for each of `seeds`.

    The designs take turns. The rounds prefer broken and correct mutants in turn, because only the
    first can show a silent pass, and only the second a false accusation.
    """
    designs = designs_of(invariant)
    taken: set[str] = set()
    for seed in seeds:
        round_number, index = divmod(seed, len(designs))
        comparison = _compare_new_mutant(designs[index], seed, taken, round_number % 2 == 0)
        taken.add(comparison.source)
        yield comparison


def _compare_new_mutant(design: Path, seed: int, taken: set[str], must_break: bool) -> Comparison:
    source = design.read_text(encoding="utf-8")
    generator = random.Random(seed)
    for draw in range(_MOST_DRAWS):
        # A single edit is the likeliest to leave a design that works, but there are few of those.
        mutant = draw_mutant(source, generator, most_edits=3 if must_break or draw > 2 else 1)
        if mutant in taken:
            continue
        comparison = compare(mutant, must_break=must_break if draw < _CHOOSY_DRAWS else None)
        if comparison is not None:
            return comparison
    raise LookupError(f"{design} has no further mutant for seed {seed}; take fewer seeds")
