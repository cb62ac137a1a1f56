"""Compare the ready-made invariants with their witnesses on fresh mutants.

    python -m tests.invariants.witnesses --first 1000 --count 300

It prints the source of each mutant on which they disagree, and a tally for each invariant.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter

from tests.invariants.witnesses.comparison import Answer, Comparison, Outcome
from tests.invariants.witnesses.sampling import INVARIANTS, compare_mutants


def tally(invariant: str, comparisons: list[Comparison]) -> str:
    broken = sum(comparison.is_broken for comparison in comparisons)
    outcomes = Counter(comparison.outcome for comparison in comparisons)
    answers = Counter(answer for each in comparisons for answer in each.answers.values())
    of_mutants = ", ".join(f"{outcomes[outcome]} {outcome.value}" for outcome in Outcome)
    of_forms = ", ".join(f"{answers[answer]} {answer.value}" for answer in Answer)
    return (
        f"{invariant}: {len(comparisons)} mutants, {broken} broken; {of_mutants}\n"
        f"  answers of all forms: {of_forms}\n"
    )


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.invariants.witnesses")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=300, help="mutants for each invariant")
    parser.add_argument("--invariant", choices=INVARIANTS, help="only this one")
    options = parser.parse_args()
    seeds = range(options.first, options.first + options.count)
    status = 0
    for invariant in [options.invariant] if options.invariant else INVARIANTS:
        comparisons = []
        for seed, comparison in zip(seeds, compare_mutants(invariant, seeds), strict=True):
            comparisons.append(comparison)
            if comparison.disagrees:
                sys.stdout.write(f"# {invariant}, seed {seed}\n{comparison}\n")
                status = 1
        sys.stdout.write(tally(invariant, comparisons))
        sys.stdout.flush()
    return status


if __name__ == "__main__":
    sys.exit(main())
