"""An xdist scheduler that sends all properties of a scenario to one worker, to be searched once.

Other tests are distributed as usual, in batches of neighbours that share fixtures. Only the workers
collect tests, so each tells the controller which of them share a search.
"""

from __future__ import annotations

from functools import cached_property
from typing import Any

from xdist import scheduler

# An xdist worker starts a test only once it knows the next one, so it needs at least two.
_TESTS_MIN = 2


# It has the name of its base, because xdist prints that name in projects without properties too.
class LoadScheduling(scheduler.LoadScheduling):  # type: ignore[misc]
    """Distributes tests, and keeps the properties of one scenario on one worker."""

    def _send_tests(self, node: Any, num: int) -> None:
        taken: list[int] = []
        searched: set[Any] = {None}
        for each in self.pending[:num]:
            # Searches are slow, so leave the next one to another worker.
            if len(taken) >= _TESTS_MIN and self._searches[each] not in searched:
                break
            taken.append(each)
            searched.add(self._searches[each])
        searched.remove(None)
        if searched:
            rest = self.pending[len(taken) :]
            taken += [each for each in rest if self._searches[each] in searched]
            self.pending[:] = [*taken, *(e for e in rest if self._searches[e] not in searched)]
        super()._send_tests(node, len(taken))

    @cached_property
    def _searches(self) -> list[int | None]:
        """For each collected test, the number of the search that it needs, or None."""
        # All workers have collected the same tests.
        numbers: dict[str, int] = next(
            (each.happysim_searches for each in self.nodes if each.happysim_searches), {}
        )
        return [numbers.get(each) for each in self.collection]
