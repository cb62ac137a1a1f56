"""The read-only view that a property gets of a program's objects in one state."""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.programs.net.asgi.server import is_serving
from happysim.programs.net.tcp_deadlines import has_tcp_deadline
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.shims.files.disk_image import present
from happysim.programs.states.instance import BEGIN, DUE, GO_ON, Instance
from happysim.programs.states.live_steps import LiveLocal
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.object_proxy import may_cache, read_inside, read_only
from happysim.programs.states.views.read_cache import Uncacheable, key_of, plain_copy
from happysim.programs.states.views.read_log import LOG, Source, call_text
from happysim.programs.unseen_states import note_read
from happysim.sandbox.intercept import here

# An app that has not started after this many steps is waiting for another program.
_STARTUP_STEPS_MAX = 100


class ProgramView:
    """A read-only view of a program in one state, as `world[name]` returns it."""

    def __init__(
        self, cache: TransitionCache, local: LocalState, instance: Instance | None = None
    ) -> None:
        self._cache = cache
        self._local = local
        self._known_instance = instance
        self.name = cache.config.name
        if here.sandbox is None:
            cache.has_outside_views = True
        self.is_up = local.is_up
        self.is_done = local.is_done
        self.tasks = local.tasks

    def happysim_local(self) -> LocalState:
        """Return the local state that this view shows."""
        return self._local

    def happysim_clock(self) -> Any:
        """Return the `Clock` that the program's objects read if a property calls them."""
        return self._instance().loop.clock

    def happysim_has_tcp_deadline(self) -> bool:
        """Return whether it has set TCP's timers to at most `ProgramConfig.tcp_deadline_max`."""
        return bool(self._cache.config.tcp_deadline_max) and has_tcp_deadline(self._instance().loop)

    def __repr__(self) -> str:
        return f"<{self.name}: {'; '.join(self.tasks)}>"

    @property
    def app(self) -> Any:
        """The target that was passed to `program`, in its current state."""
        target = self._cache.config.target
        return self._logged("app", read_only(self._instance(), target))

    @property
    def arguments(self) -> Any:
        """The arguments that were passed to `program`, in their current state."""
        found = read_inside(self._instance(), lambda: tuple(self._cache.isolation.arguments))
        return self._logged("arguments", found)

    @property
    def globals(self) -> Any:
        """The module that defines the target, with this program's globals."""
        target = self._cache.config.target
        module = getattr(target, "func", target).__module__
        return self._logged("", read_inside(self._instance(), lambda: sys.modules[module]))

    def read(self, function: Callable[[], Any]) -> Any:
        """Call `function` with this program's globals, and return its result.

        A result that is plain data is cached for each state of this program, so this is the
        fastest way to read one.
        """
        found = self._read(function)
        return found if LOG.get() is None else self._logged(call_text(function), found)

    def happysim_access(self, key: tuple[str, Hashable], accessor: Callable[[Any], Any]) -> Any:
        """Return `accessor(self)`, which gives no proxy. It is cached for this state by `key`.

        It runs with the program's globals, so that they are swapped in only once. If a log gets
        none of the values that it reads, it gets the result, under the first part of `key`.
        """
        local, results = self._local, self._local.results
        if type(local) is LiveLocal and key not in local.run.accessors:
            local.run.accessors[key] = partial(_access, self._cache, accessor)
        log = LOG.get()
        if key not in results or (log is not None and (local, key) not in log.accessed):
            count = log and log.count
            results[key] = _access(self._cache, accessor, local, self._instance())
            if log and log.count == count:
                self._logged(key[0], results[key])
            if log is not None:
                log.accessed.add((local, key))
        return results[key]

    def happysim_lacks(self, key: tuple[str, Hashable]) -> bool:
        """Return True if the accessor `key` is known to read an attribute that is missing."""
        local = self._local
        return type(local) is LiveLocal and key in local.lacking and key in local.run.accessors

    def happysim_from_app(self, function: Callable[[Any], Any]) -> Any:
        """Return `function(self.app)`, but without proxies on the way. It must change nothing."""
        if LOG.get() is not None:
            return function(self.app)
        return read_inside(self._instance(), function, self._cache.config.target)

    def _logged(self, text: str, value: Any) -> Any:
        if (log := LOG.get()) is not None:
            log.note(Source(self.name, self._local.name, text), value)
        return value

    def _read(self, function: Callable[[], Any]) -> Any:
        if here.sandbox is None and type(self._local) is LiveLocal:  # It may read the time.
            return read_inside(self._instance(), function)
        results = self._local.results
        try:
            key = key_of(function, self._cache.isolation.reachable.names)
        except Uncacheable:
            return read_inside(self._instance(), function)
        if key in results and LOG.get() is None:  # The leak check needs the current value.
            return plain_copy(results[key])
        found = read_inside(self._instance(), function)
        if may_cache():
            with suppress(Uncacheable):
                results[key] = plain_copy(found)
        return found

    @property
    def result(self) -> Any:
        """The program's return value, or None until it has ended."""
        if not self.is_done:
            return None
        instance = self._running()
        return self._logged("result", read_inside(instance, lambda: instance.main._result))

    @property
    def files(self) -> dict[str, bytes]:
        """The contents of the files in the program's `folder`, by relative path."""
        self._note_read()
        files = [each for each in present(self._local.disk) if each.contents]
        found = {each.name.split("/", 1)[-1]: each.contents[-1] for each in files}
        self._logged("files", found)
        return found

    def _note_read(self) -> None:
        if self._cache.is_searched:
            note_read(self._cache.config)

    def _instance(self) -> Instance:
        """Like `_running`, for a read whose result may differ between two callbacks."""
        self._note_read()
        return self._running()

    def _running(self) -> Instance:
        """Return a running instance in this state, from which a property can read.

        For an ASGI app that is down or still starting, the state after its startup is used.
        """
        if self._known_instance is not None:
            return self._known_instance
        local, cache = self._local, self._cache
        if cache.config.is_app:
            for local in startup_states(cache, self._local):
                if local.is_up and is_serving(cache.instance_at(local).loop):
                    break
        return cache.instance_at(local)


def _access(
    cache: TransitionCache, accessor: Callable[[Any], Any], local: LocalState, instance: Instance
) -> Any:
    """Call `accessor` with a view of the state `local`, inside `instance`, which is in that."""
    view = ProgramView(cache, local, instance)
    return instance.call_inside(accessor, view)


def startup_states(cache: TransitionCache, local: LocalState) -> Iterator[LocalState]:
    """Yield the states that a program goes through without input, starting at `local`."""
    for _ in range(_STARTUP_STEPS_MAX):
        yield local
        given: tuple[str, Any] = (GO_ON, None) if local.is_up else (BEGIN, local.disk)
        if local.is_done or (local.is_up and not local.is_busy):
            if not local.keys:
                return
            times = [each.least for each in local.pending]
            given = DUE, min(zip(times, local.keys, strict=True))[1]
        local = cache.step(local, (*given, None, None), UNSCHEDULED).after
