"""The cached steps of one external node, and the names of its states.

A state is named by the `key`, `view` and `timers` that the child reports, or by its inputs since
`start` if it reports no key. For each name we keep the first history that led there, and replay it
to ask the child for a new step.

A simulation uses neither keys nor the cache. It sends every input to the child, in order, because a
cache hit would leave the child behind, and catching up would take quadratic time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from hashlib import blake2b

from happysim.content.overriding import overriding
from happysim.errors import ExternalError
from happysim.external.audit import walks
from happysim.external.child import Child, Exchange, history
from happysim.external.json_lines import encode
from happysim.external.pipes import Launch
from happysim.model.external_control import THIS_THREAD, RepliesDiffer
from happysim.sandbox.watchdog import end_if_late

# A simulated node is replayed at these lengths of its history, to test that it is deterministic.
_REPLAYED_AT = frozenset(8**power for power in range(1, 12))


class StepCache:
    """Caches the replies of one external node's process, by state and input.

    It implements `ExternalControl`. `states` maps each state name to the first exchange that led
    there.
    """

    def __init__(self, launch: Launch) -> None:
        self.launch = launch
        self.states: dict[str, Exchange] = {}
        self.has_merged = False
        self.recorded: dict[str, list[Exchange]] | None = None
        self._cached: dict[str, dict[bytes, Exchange]] = {}
        # Failures are cached, so that a replay gets the same text and does not wait for a timeout.
        self._failures: dict[tuple[str, bytes], str] = {}
        # The command's files may have changed since an earlier scenario started it.
        self.child.stop()

    @property
    def command(self) -> tuple[str, ...]:
        """See `ExternalControl`."""
        return self.launch.command

    @property
    def child(self) -> Child:
        """The node's child process for the current thread."""
        return Child.of(self.launch)

    def cached(self, before: Exchange | None, line: bytes) -> Exchange:
        """Return the exchange (input and reply) for `line` in the state after `before`.

        The process is asked only if that is not cached. `before` is None for the `start` event.
        """
        if THIS_THREAD.used is not None:
            THIS_THREAD.used[self] = None
        state = before.state if before else ""
        known = self._cached.setdefault(state, {})
        if line not in known:
            made = self._ask(before and self.states[state], line)
            if (key := made.reply.last.get("key")) is not None:
                last = made.reply.last
                made.state = _name(encode([key, last.get("view"), [*(last.get("timers") or ())]]))
            self.has_merged |= self.states.setdefault(made.state, made) is not made
            known[line] = made
        return known[line]

    def live(self, before: Exchange | None, line: bytes) -> Exchange:
        """Send `line` to the process after exactly the inputs up to `before`, without caching."""
        made = self._ask(before, line)
        if made.depth in _REPLAYED_AT:
            self.child.replay(made)
        return made

    def rejected(self, what: str, exchange: Exchange) -> ExternalError:
        """Return the error that says `what` is invalid in the reply of `exchange`, and cache it."""
        place = exchange.before.state if exchange.before else "", exchange.line
        if place not in self._failures:
            self._failures[place] = str(self.child.error(what, exchange))
        return ExternalError(self._failures[place], command=self.command)

    def _ask(self, before: Exchange | None, line: bytes) -> Exchange:
        place = before.state if before else "", line
        if place in self._failures:
            raise ExternalError(self._failures[place], command=self.command)
        try:
            made = self.child.ask(before, line)
        except RepliesDiffer:
            raise  # It is about an earlier input.
        except ExternalError as error:
            self._failures[place] = str(error)
            raise
        made.state = _name(place[0].encode() + line)
        return made

    def repeat(self) -> None:
        """See `ExternalControl`."""
        self.child.repeat()

    def audit(self) -> None:
        """Check that a new process gives the cached replies, also in states merged by their key.

        Raises `RepliesDiffer` if it does not.
        """
        child = self.child
        child.stop()
        for walk in walks(self._cached, self.has_merged):
            end_if_late()
            child.verify(walk)

    @contextmanager
    def recording(self) -> Iterator[dict[str, list[Exchange]]]:
        """Yield a dict that collects a handler call's inputs and replies, by its choices' text."""
        with overriding(self, "recorded", recorded := dict[str, list[Exchange]]()):
            yield recorded

    def confirm(self, exchanges: Sequence[Exchange]) -> None:
        """Repeat the recorded `exchanges` of one run on a new process. Raises `RepliesDiffer`."""
        lives: list[list[Exchange]] = []
        for each in exchanges:
            if each.before is None or not lives:
                lives.append(history(each.before))
            lives[-1].append(each)
        child = self.child
        for walk in lives:
            child.stop()
            child.verify(walk)


def _name(content: bytes) -> str:
    return blake2b(content, digest_size=16).hexdigest()
