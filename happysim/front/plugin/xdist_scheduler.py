"""An xdist scheduler that sends all properties of a scenario to one worker, to be searched once.

Other tests are distributed as usual, in batches of neighbours that share fixtures.
"""

from __future__ import annotations

from functools import cached_property
from typing import Any

from xdist.scheduler import LoadScheduling

from happysim.errors import HappysimError
from happysim.front.discovery.property_files import import_file, properties_in
from happysim.front.discovery.source_files import (
    FOLDER,
    has_name_for_properties,
    seems_to_define_properties,
)
from happysim.search.check import group_by_scenario
from happysim.spec.property import Property

# An xdist worker starts a test only once it knows the next one, so it needs at least two.
_TESTS_MIN = 2


class XdistScheduler(LoadScheduling):  # type: ignore[misc]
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
        known = {*taken}
        rest = [each for each in self.pending if each not in known]
        shared = [each for each in rest if self._searches[each] in searched - {None}]
        known.update(shared)
        self.pending[:] = [*taken, *shared, *(each for each in rest if each not in known)]
        super()._send_tests(node, len(known))

    @cached_property
    def _searches(self) -> list[tuple[int, str] | None]:
        """For each collected test, a key of the search that it needs; None if it is not a property.

        The key is the number of its scenario and the id of its `parametrize` case.
        """
        names = [each.partition("::")[::2] for each in self.collection]
        stated: dict[tuple[str, str], Property] = {}
        for path in dict.fromkeys(path for path, _ in names):
            stated.update({(path, each.name): each for each in self._properties(path)})
        numbers = {
            id(prop): number
            for number, (_, properties) in enumerate(group_by_scenario([*stated.values()]))
            for prop in properties
        }
        found: list[tuple[int, str] | None] = []
        for path, name in names:
            if (path, name) in stated:
                found.append((numbers[id(stated[path, name])], ""))
                continue
            # The brackets hold the arguments of the scenario.
            prop = stated.get((path, name.partition("[")[0]))
            found.append(None if prop is None else (numbers[id(prop)], name.partition("[")[2]))
        return found

    def _properties(self, path: str) -> list[Property]:
        """Return the properties that pytest collects from `path`; none if its import fails."""
        place = self.config.rootpath / path
        is_test = any(place.match(each) for each in self.config.getini("python_files"))
        if (is_test and FOLDER not in place.parts) or not has_name_for_properties(place):
            return []
        if not seems_to_define_properties(place):
            return []
        try:
            return list(properties_in(import_file(place, self.config.rootpath)))
        except HappysimError:
            return []  # The workers report the error.
