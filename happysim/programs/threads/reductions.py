"""Partial-order and symmetry reductions for threads, which skip steps but lose no outcome."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, _base
from types import FrameType
from typing import Any

from happysim.programs.config import ProgramConfig
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.threads.thread import ProgramThread, is_pooled
from happysim.sandbox.stacks import is_iterated_next, variables_of

_WAITS = ("Future.result", "Future.exception")
_IMMUTABLE = (tuple, str, bytes, range, frozenset)
_FINISHED = vars(_base)["FINISHED"]
# With one of these names, code may learn which worker runs it.
_NAMES_A_WORKER = frozenset(
    {"current_thread", "currentThread", "get_ident", "get_native_id", "threadName"}
    | {"_current_frames", "_threads"}
)
SKIPPED, ASKED = "the start of a worker was skipped", "a worker asked which thread it is"


def is_needless_in_future(frame: FrameType, is_release: bool, wakes_at_once: bool) -> bool:
    """Return whether the `Future` method in `frame` needs no thread switch at its own lock.

    Two switch points are as good as one if the code between them commutes with all other steps. So
    each call by the user keeps at least one, and only these are left out:

    - The one after the release (`is_release`), if the future has finished. It never changes again,
      so the thread has only read constants since its last switch point.
    - The one before a wait without a timeout, if it will block. Other threads run then anyway, and
      cannot see that it waits. This needs `wakes_at_once`: a notified thread may go on without
      delay, as early as if it had come late and found the result.
    - Both of those in the `cancel` that `Executor.map` calls right after `result`, which does
      nothing to a finished future.
    """
    name, held = frame.f_code.co_qualname, variables_of(frame)
    future: Any = held.get("self")
    if not isinstance(future, Future):
        return False
    if future._state != _FINISHED:
        will_block = name in _WAITS and future._state in ("PENDING", "RUNNING")
        return will_block and wakes_at_once and not is_release and held["timeout"] is None
    if is_release:
        return name not in ("Future.set_result", "Future.set_exception")
    caller = frame.f_back
    is_of_map = caller is not None and caller.f_code.co_qualname == "_result_or_cancel"
    return is_of_map and name == "Future.cancel"


def jobs_of_map(pool: Any, iterables: Sequence[Any], caller: FrameType) -> int:
    """Return how many jobs `pool.map` submits, or 0 if a thread switch must follow the last one.

    That switch is needless if the frame `caller` goes straight on to wait for the first result,
    which is a switch point, and no job can change `iterables`. Then nothing in between touches
    shared data.
    """
    is_fixed = all(type(each) in _IMMUTABLE for each in iterables)
    if type(pool) is ThreadPoolExecutor and is_fixed and is_iterated_next(caller):
        return min(map(len, iterables), default=0)
    return 0


def twins(loop: Any, keys: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield the index pairs in `keys` of symmetric workers: those of one pool that have not begun.

    `keys` are pending events of `loop`, and the older worker comes first in a pair. The two have no
    job yet, and differ only in their names and identifiers. Unless the program reads those, a run
    in which the younger begins first is a renaming of a run in which the older does.
    """
    new = [thread for thread in loop.threads.all if thread.wake and not thread.strand.has_started]
    if len(new) < 2:
        return
    new = [each for each in new if each.wake in keys and is_pooled(each.face)]
    if new[1:] and not _may_name_workers(loop.words):
        for at, younger in enumerate(new):
            for older in new[:at]:
                if _pool(older) is _pool(younger) and older.face.daemon == younger.face.daemon:
                    yield keys.index(older.wake), keys.index(younger.wake)


def _pool(worker: ProgramThread) -> Any:
    """Return the queue of jobs that `worker` serves."""
    return next(each for each in vars(worker.face)["_args"] if hasattr(each, "get_nowait"))


def _may_name_workers(words: Collection[str]) -> bool:
    lists_threads = "threading" in words and "enumerate" in words
    return lists_threads or not _NAMES_A_WORKER.isdisjoint(words)


def note_identity(loop: Any, caller: FrameType | None) -> None:
    """Record that the code in `caller` has asked which pool worker it runs on.

    Frameworks are exempt, because they only use the answer as a key.
    """
    me = loop.threads.current
    if caller is not None and caller.f_code.co_qualname == "current_thread":
        caller = caller.f_back
    is_worker = me is not None and is_pooled(me.face)
    if is_worker and caller is not None and is_isolated(caller.f_globals.get("__name__")):
        record_worker_fact(loop.config, ASKED)


def record_worker_fact(config: ProgramConfig, fact: str) -> None:
    """Record a `fact` about the thread pools of the program with `config`.

    `SKIPPED` means that symmetry reduction skipped a worker, and `ASKED` that a worker asked which
    thread it is. If both happen, the reduction was unsound, which prevents the verdict `Holds`.
    """
    known = config.notes.facts
    known.add((config.name, fact))
    if known >= {(config.name, SKIPPED), (config.name, ASKED)}:
        config.notes.gaps.add(
            f"program {config.name} asks which thread runs a job, but not every worker was tried; "
            "call threading.get_ident() or threading.current_thread() by that name, in a module "
            "that is imported before the check"
        )
