"""A sample of the states that a job has seen, to say whether later jobs still find new ones.

It has the smallest hashes of their texts (Bar-Yossef et al. 2002), so its size is fixed. The sample
of all jobs stops changing once fewer than about one in `SIZE` states are new.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar
from heapq import nsmallest
from zlib import crc32

from happysim.content.search_variables import search_variable

SIZE = 512
# The hashes of the running job, or None outside a job.
HASHES: ContextVar[set[int] | None] = search_variable("hashes of states")


def note_states(texts: Iterable[str]) -> None:
    """Add the states with these `texts` to the running job's. They are not read outside a job."""
    if (hashes := HASHES.get()) is not None:
        hashes.update(crc32(each.encode(errors="replace")) for each in texts)


def sample_of(hashes: Iterable[int]) -> list[int]:
    """Return the sample of `hashes`."""
    return nsmallest(SIZE, set(hashes))
