"""What the reach of the tests says about their place: in `make test` or in the soak.

A fault in a block that no test reaches survives for certain, so a block is worth reaching. The
reverse does not hold: a test with no block of its own may still be the only one to check something.
"""

from __future__ import annotations

from collections import Counter

from benchmarks.quality.faulty_core.reach import Reach, Test

_LISTED = 40
_SECONDS_PER_BLOCK = 0.25
_COSTLY_SECONDS = 1.0


def _blocks(test: Test) -> int:
    """Return the blocks that `test` reaches, as a set of bits."""
    return int.from_bytes(test.probes, "little")


def worth_their_cost(slow: list[Test], reached: int) -> list[tuple[Test, int]]:
    """Choose greedily among `slow` by new blocks a second. Return each choice with their number."""
    chosen = []
    new = {test: _blocks(test) & ~reached for test in slow}
    while new := {test: blocks for test, blocks in new.items() if blocks}:
        best = min(new, key=lambda test: test.seconds / new[test].bit_count())
        gained = new[best]
        if best.seconds / gained.bit_count() > _SECONDS_PER_BLOCK:
            break
        chosen.append((best, gained.bit_count()))
        new = {test: blocks & ~gained for test, blocks in new.items()}
    return chosen


def without_own_blocks(quick: list[Test]) -> list[Test]:
    """Return the costly ones of `quick` that reach only blocks which cheaper tests reach too."""
    found = []
    reached = 0
    for test in sorted(quick, key=lambda test: test.seconds):
        if test.seconds >= _COSTLY_SECONDS and not _blocks(test) & ~reached:
            found.append(test)
        reached |= _blocks(test)
    return found[::-1]


def report(reach: Reach) -> None:
    quick = [test for test in reach.tests.values() if not test.is_slow]
    slow = [test for test in reach.tests.values() if test.is_slow]
    reached = 0
    for test in quick:
        reached |= _blocks(test)
    print(f"make test reaches {reached.bit_count():,} of {len(reach.blocks):,} blocks")

    print("\nslow tests that are worth their cost (CPU seconds, new blocks):")
    for test, count in worth_their_cost(slow, reached):
        print(f"{test.seconds:6.2f} {count:4} {test.id}")

    print("\ncostly tests without a block of their own (CPU seconds):")
    for test in without_own_blocks(quick)[:_LISTED]:
        print(f"{test.seconds:6.2f} {test.id}")

    print("\nfiles with the most blocks that no test of make test reaches:")
    probes = reached.to_bytes(len(reach.blocks), "little")
    files = [block.file for block, probe in zip(reach.blocks, probes, strict=True) if not probe]
    for file, count in Counter(files).most_common(_LISTED):
        print(f"{count:6} {file}")
