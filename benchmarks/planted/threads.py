"""Threaded programs, each with one race condition unless it is `fixed`.

`Seqlock` and `Transfers` follow bug patterns of SCTBench (Thomson, Donaldson and Betts, 2014): a
reordered pair of writes among many threads, and a cycle of locks.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from typing import Any

Worker = Callable[[Any], None]


class Threaded:
    """The shared state of a program. Each of its `workers` is a thread, and is given the state."""

    preemptions = 0

    def __init__(self, fixed: bool) -> None:
        self.fixed, self.is_right, self.lock = fixed, True, threading.Lock()

    @classmethod
    def workers(cls) -> list[Worker]:
        raise NotImplementedError

    @classmethod
    def main(cls, fixed: bool) -> None:
        state = cls(fixed)
        threads = [threading.Thread(target=each, args=(state,)) for each in cls.workers()]
        for each in threads:
            each.start()
        for each in threads:
            each.join()
        assert state.is_right


class LazyClient(Threaded):
    """Double-checked locking publishes a client before it is connected."""

    preemptions = 1
    client: dict[str, bool] | None = None

    def use(self) -> None:
        if self.client is None:
            with self.lock:
                if self.client is None:
                    self.client = {"connected": self.fixed}
                    self.client["connected"] = True
        if not self.client["connected"]:
            self.is_right = False

    @classmethod
    def workers(cls) -> list[Worker]:
        return [cls.use] * 5


class SharedHandle(Threaded):
    """The last user closes a handle after it has unlocked, when another may have taken it."""

    users, is_open = 0, False

    def use(self) -> None:
        with self.lock:
            self.users, self.is_open = self.users + 1, True
        with self.lock:
            self.is_right &= self.is_open
            self.users -= 1
            is_last = not self.users
            self.is_open &= not (is_last and self.fixed)
        if is_last and not self.fixed:
            with self.lock:
                self.is_open = False

    @classmethod
    def workers(cls) -> list[Worker]:
        return [cls.use] * 6


class Seqlock(Threaded):
    """A reader compares two versions, but does not check that no write was in progress."""

    preemptions = 1
    version = first = second = 0

    def write(self) -> None:
        with self.lock:
            self.version += 1
            self.first += 1
            self.second += 1
            self.version += 1

    def read(self) -> None:
        version = self.version
        is_torn = self.first != self.second
        if is_torn and version == self.version and not (self.fixed and version % 2):
            self.is_right = False

    @classmethod
    def workers(cls) -> list[Worker]:
        return [cls.write] * 5 + [cls.read]


class Transfers(Threaded):
    """Four of six transfers form a cycle of accounts, and each locks its source first."""

    def __init__(self, fixed: bool) -> None:
        super().__init__(fixed)
        self.accounts = [threading.Lock() for _ in range(6)]

    def transfer(self, pair: tuple[int, int]) -> None:
        one, other = sorted(pair) if self.fixed else pair
        with self.accounts[one], self.accounts[other]:
            pass

    @classmethod
    def workers(cls) -> list[Worker]:
        pairs = (0, 1), (4, 0), (1, 2), (5, 2), (2, 3), (3, 0)
        return [partial(cls.transfer, pair=each) for each in pairs]


class Retries(Threaded):
    """An optimistic reader gives up after three attempts, although each may meet a write."""

    version = 0

    def write(self) -> None:
        for _ in range(6):
            with self.lock:
                self.version += 1

    def is_unchanged(self) -> bool:
        with self.lock:
            seen = self.version
        with self.lock:
            return self.version == seen

    def read(self) -> None:
        attempts = 7 if self.fixed else 3
        self.is_right = any(self.is_unchanged() for _ in range(attempts))

    @classmethod
    def workers(cls) -> list[Worker]:
        return [cls.read, cls.write]


# A framework's work before it calls the user's code: 200 lines that touch nothing shared.
_PRELUDE = compile("".join(f"local = {number}\n" for number in range(200)), __file__, "exec")


class LateUpdate(Threaded):
    """Two threads lose an update, after each has run many other lines."""

    preemptions = 1
    total = finished = 0

    def add(self) -> None:
        exec(_PRELUDE, globals(), {})
        with self.lock if self.fixed else nullcontext():
            total = self.total
            self.total = total + 1
        with self.lock:
            self.finished += 1
            self.is_right = self.finished < 2 or self.total == 2

    @classmethod
    def workers(cls) -> list[Worker]:
        return [cls.add] * 2
