"""The ranking of members, for strategies that prefer the highest-ranked one.

**Source**, **Assumes**, **Deviates**: see `bully.py`.
"""

from __future__ import annotations


def seniority(name: str) -> tuple[int, str]:
    """Return the sort key for the rank of `name`: its length, then its text.

    A larger key is a higher rank, so n10 outranks n9.
    """
    return len(name), name
