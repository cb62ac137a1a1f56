"""The names that suites and properties give to the servers of a cluster."""

from __future__ import annotations


def server_names(size: int) -> tuple[str, ...]:
    """Return `n1`, `n2`, ... for a cluster of `size` servers."""
    return tuple(f"n{number}" for number in range(1, size + 1))
