"""Compares the search over sets of local states with `bfs()` on many random protocols.

Run `python -m tests.oracles.state_sets_tally 2000`. For each kind of comparison it prints how many
protocols had one, and how many there were. It fails if any disagrees.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter

from tests.oracles.models.families import FAMILIES
from tests.oracles.state_sets_comparison import Case, Disagreement
from tests.oracles.state_sets_modes import UNCONFIRMED


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("protocols", type=int, help="how many; the families take turns")
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--families", nargs="+", choices=FAMILIES, default=list(FAMILIES))
    parser.add_argument(
        "--light",
        action="store_true",
        help="compare only verdicts and bounded proofs, with free messages, in shorter searches",
    )
    options = parser.parse_args()
    protocols: Counter[str] = Counter()
    totals: Counter[str] = Counter()
    disagreements = 0
    for number in range(options.protocols):
        turn, index = divmod(number, len(options.families))
        seed = options.first_seed + turn
        family = options.families[index]
        try:
            tally = +Case(seed, family, options.light).compare()
        except Disagreement as disagreement:
            disagreements += 1
            sys.stdout.write(f"{disagreement}\n\n")
            continue
        except Exception as error:
            error.add_note(f"in Case({seed}, {family!r})")
            raise
        if tally[UNCONFIRMED]:
            disagreements += 1
            sys.stdout.write(f"Case({seed}, {family!r}): a run has left a proof\n\n")
        protocols.update(tally.keys())
        totals.update(tally)
    lines = ["protocols    total"]
    lines += [f"{protocols[name]:9,}{totals[name]:9,}  {name}" for name in sorted(totals)]
    lines.append(f"{disagreements} disagreements, in {time.process_time():.0f} CPU seconds\n")
    sys.stdout.write("\n".join(lines))
    return int(disagreements > 0)


if __name__ == "__main__":
    sys.exit(main())
