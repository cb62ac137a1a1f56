"""State whose change is not an error by itself, because it may be only a cache or a log.

That is the state of libraries, replaced functions, and the globals of scripts and properties. If it
has changed, the calls of a search are repeated with each of several *versions* of it: the first,
the last, and some between. A call that then has another result depends on that state.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from happysim.sandbox.cached_results import LibraryResults, MutatedResults
from happysim.sandbox.named_places import AttributeNames, Walk
from happysim.sandbox.older_threads import older_threads
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.place_names import Place
from happysim.sandbox.standard_settings import all_loggers
from happysim.sandbox.state_versions import Look, Version
from happysim.sandbox.uninterrupted import uninterrupted
from happysim.sandbox.value_summaries import (
    CODE,
    PARTS_MAX,
)

# How the names of happysim's own modules begin.
SHIPPED = "happysim."
# The versions between the first and the last are recorded only for this much state.
_SMALL_ITEMS_MAX = PARTS_MAX
_VERSIONS_MAX = 8
# A library's object gets a version for each of its first changes, because a later step may undo
# one. A cache changes all the time, and must leave versions for other objects.
_CHANGES_OF_PART_MAX = 4
_BRIEF_VERSIONS_MAX = 12
# The items that may be compared for that: about 0.3 s of work, and a few more with each call.
_FIRST_WORK = 5_000_000
_WORK_PER_CALL = 128
# The items that may be put back for the repeated calls with one version, about 0.1 s of work.
_RESTORED_ITEMS_MAX = 2_000_000
# The versions that sequences of calls may make, and the calls with those: about 1 s of work.
_MADE_VERSIONS_MAX = 400
_CALLS_WITH_MADE_VERSIONS_MAX = 10_000
# Repeats a call of the user's code. It returns the error to report if the result is another one.
RepeatedCall = Callable[[], Exception | None]


class _Shipped:
    """Contains the classes and functions of happysim's protocols, which have no state."""

    def __contains__(self, code: object) -> bool:
        return str(code.__module__).startswith(SHIPPED)


class SuspectState:
    """The versions of some variables, and of the objects that they hold.

    No version has the `unreadable` settings, so they count as changed, and their earlier versions
    cannot be tried. The same goes for what a mock, a metric or a log has recorded, if one of the
    `users_names`, those in the user's code, may read it.
    """

    def __init__(self, ownership: Ownership) -> None:
        self.unreadable: set[Place] = set()
        self.users_names: set[str] = set()
        self._ownership = ownership
        self._variables: list[tuple[Place, Look]] = []
        self._first = Version(ownership)
        self._later: list[Version] = []
        self._changed: set[Place] = set()
        # The parts that are compared after each call, with their latest contents.
        self._followed = Version(ownership)
        self._caches: list[tuple[Place, LibraryResults]] = []
        self._has_skipped_call = False
        self._is_repeating = False
        self._changes_of = Counter[Look]()
        self._brief_versions = 0
        # The variables that have had a value which is in no version.
        self._missed: set[Place] = set()
        self._work = _FIRST_WORK

    @classmethod
    def named_by(cls, roots: Sequence[object], ownership: Ownership) -> SuspectState:
        """Return the state of the variables that the user's code in `roots` names."""
        walk = Walk(ownership, _Shipped())
        walk.follow(roots)
        state = cls(ownership)
        for place, look in walk.places.items():
            if not isinstance(look, AttributeNames | MutatedResults) and type(look()) not in CODE:
                state.add(place, look)
        return state

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as empty, because another process has its own variables."""
        return SuspectState, (self._ownership,)

    def add(self, place: Place, look: Look, *, is_of_library: bool = False) -> None:
        """Record the variable `place`, which `look` reads.

        If it `is_of_library`, `note_brief_change` compares it too.
        """
        self._variables.append((place, look))
        for version in (self._first, *self._later):
            version.add(place, look)
        if is_of_library:
            self._followed.add(place, look)
            self._add_cached_results()

    def _add_cached_results(self) -> None:
        """Record the new results of the caches among the followed objects, as variables."""
        while self._followed.caches:
            place, cached = self._followed.caches.pop()
            self._caches.append((place, LibraryResults(cached, self._ownership)))
        for place, cache in list(self._caches):
            if results := tuple(filter(self._followed.lacks, cache.if_any_is_new())):
                self.add(place, partial(tuple, results), is_of_library=True)

    def mutated_cache(self) -> Place | None:
        """Return a cache whose new results differ from fresh ones, if there is one."""
        if not self._caches:
            return None
        mutated = (place for place, cache in self._caches if cache.are_mutated())
        with self._kept():
            return next(mutated, None)

    def count_call(self) -> bool:
        """Count a call of a handler. Return whether `note_brief_change` is to follow it."""
        if self._is_repeating:
            return False
        self._work += _WORK_PER_CALL
        is_affordable = self._followed.size <= self._work
        self._has_skipped_call |= not is_affordable
        return is_affordable and bool(self._followed.parts or self._caches)

    def uncompared_place(self) -> Place | None:
        """Return the largest variable of a library, if a brief change may have gone unseen."""
        if self._followed.is_complete and not self._has_skipped_call:
            return None
        sizes = Counter[Place]()
        for part in self._followed.parts:
            sizes[part.place] += part.size
        return max(sorted(sizes), key=sizes.__getitem__, default=None)

    def note_brief_change(self) -> None:
        """Record the present version if a part of a library has changed, and seldom did before."""
        self._work -= self._followed.size
        self._add_cached_results()
        changed = {part.read: part for part in self._followed.changed()}
        if not changed:
            return
        self._changed.update(part.place for part in changed.values())
        self._changes_of.update(changed.keys())
        is_new = any(self._changes_of[read] <= _CHANGES_OF_PART_MAX for read in changed)
        if is_new and self._brief_versions < _BRIEF_VERSIONS_MAX:
            self._brief_versions += 1
            self._later.append(self._present())
        else:
            overwritten = (part for part in changed.values() if not part.has_kept_all())
            self._missed.update(part.place for part in overwritten)
        self._followed.update(changed.keys(), self._missed)

    def note_version(self) -> None:
        """Record the present version, if it is new and that takes little time."""
        latest = self._later[-1] if self._later else self._first
        periodic = len(self._later) - self._brief_versions
        if periodic >= _VERSIONS_MAX or latest.size > _SMALL_ITEMS_MAX:
            return
        if changed := latest.changed():
            self._changed.update(part.place for part in changed)
            self._later.append(self._present())

    def changed_places(self) -> list[Place]:
        """Return the variables that have had more than one version."""
        changed = self._changed.union(part.place for part in self._first.changed())
        return sorted(changed | self._without_versions())

    def _without_versions(self) -> set[Place]:
        places = set(self.unreadable)
        for place, readers in self._first.readers_of_records.items():
            if not readers.isdisjoint(self.users_names):
                places.add(place)
        return places

    def _present(self) -> Version:
        version = Version(self._ownership)
        for place, look in self._variables:
            version.add(place, look)
        return version

    def repeat(
        self, calls: Sequence[RepeatedCall], *, tries_sequences: bool = False
    ) -> list[Place]:
        """Make each of `calls` with each version, and then leave the state as it is now.

        If it `tries_sequences`, the state that any calls make of the first is a version too.
        Raise the first error that a call returns. Return the variables whose earlier versions could
        not be tried with all of them.
        """
        changed = self.changed_places()
        if older_threads(self._ownership):  # Their writes would be lost.
            return changed
        untried = self._missed | self._without_versions()
        with self._kept() as last:
            versions = [last, self._first, *self._later]
            if not all(version.is_complete for version in versions):
                untried.update(changed)
            for version in versions:
                if not version.is_complete:
                    continue
                version.restore()
                untried.update(part.place for part in version.changed())
                if not _makes_all(calls, version, may_raise=version is not last):
                    untried.update(changed)
            if tries_sequences and not untried and not self._tries_sequences(calls):
                untried.update(changed)
        return sorted(untried)

    def _tries_sequences(self, calls: Sequence[RepeatedCall]) -> bool:
        """Make all `calls` after each sequence of them that makes a new version, shortest first.

        Return False if those versions are too many or cannot be put back, or if a call raises.
        """
        versions_max = min(_MADE_VERSIONS_MAX, _CALLS_WITH_MADE_VERSIONS_MAX // (len(calls) or 1))
        variables = len(self._variables)
        versions = [self._first]
        differences: list[list[Any]] = [[]]
        are_all_tried = True
        for version in versions:  # It grows meanwhile.
            for make_call in calls:
                if not _makes_all([make_call], version, may_raise=True):
                    return False
                if len(self._variables) > variables:  # The versions so far lack the new ones.
                    return False
                changed = version.changed()
                if any(part.restore is None for part in changed):
                    return False
                if not (are_all_tried and changed):
                    continue
                difference = self._first.difference()
                if difference is None:
                    return False
                if difference in differences:
                    continue
                are_all_tried = len(versions) <= versions_max
                if are_all_tried:
                    versions.append(self._present())
                    differences.append(difference)
        return are_all_tried

    def growing_places(self, calls: Sequence[RepeatedCall]) -> list[Place]:
        """Return the variables that go on changing if `calls` are repeated, unlike a cache."""
        places = self.changed_places()
        rounds = []
        with self._kept():
            for _ in range(2):
                for make_call in calls:
                    if error := make_call():
                        raise error
                rounds.append(self._present())
        return [place for place in places if rounds[0].summary(place) != rounds[1].summary(place)]

    @contextmanager
    def _kept(self) -> Iterator[Version]:
        """Yield the present version, and put it back after the block."""
        last = self._present()
        # An object that is out of reach by now may have other owners.
        others = Version(self._ownership)
        for version in (self._first, *self._later):
            others.add_shallow(version.objects())
        # A lazy setup that runs again would add its handler to a logger again.
        others.add_shallow(logger.handlers for logger in all_loggers())
        try:
            self._is_repeating = True
            yield last
        finally:
            self._is_repeating = False
            _restore_all(others, last)


def _makes_all(calls: Sequence[RepeatedCall], version: Version, *, may_raise: bool) -> bool:
    """Make each of `calls` with `version`, and raise the first error that one returns.

    Return False if they are too many, or if one raises and it `may_raise`.
    """
    affordable = calls[: _RESTORED_ITEMS_MAX // (version.size + 1)]
    are_all_made = len(affordable) == len(calls)
    for make_call in affordable:
        version.restore()
        try:
            error = make_call()
        except Exception:
            if not may_raise:
                raise
            # It may be a lazy setup, whose other effects were not undone.
            are_all_made = False
            continue
        if error is not None:
            raise error
    return are_all_made


@uninterrupted
def _restore_all(*versions: Version) -> None:
    for version in versions:
        version.restore()


def texts_of(places: Collection[Place]) -> str:
    """Return the descriptions of the first of `places`, for an error."""
    return " or ".join(sorted({place.text for place in places})[:3])
