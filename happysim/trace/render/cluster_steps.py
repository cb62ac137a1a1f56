"""Chooses the steps of a simulated cluster of programs that its diagram shows.

These are its faults, the changes of what its suite's accessors or its property read, and its
*news*: the messages that are new on their link or late, the rare timers, and the stores.

If they do not all fit, the news nearest to the last changes come first. That distance is along
messages and along the steps of each program. Steps that only carry a message, or that hand it to a
thread, are not ranked: the last ranked step of their program stands for them. A step is the further
away the more often steps like it occur. A timeout acts on the replies that came before it, so it
also depends on its program's latest request since the previous timer, and on the last reply to it.
"""

from __future__ import annotations

import heapq
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import groupby
from math import log2
from statistics import median
from typing import Any

from happysim.content.value_diff import Edit, How
from happysim.model.choice import Choice, Kind
from happysim.model.program_node import ProgramNode
from happysim.model.program_step import Activity, Ending, ProgramStep, StepKind
from happysim.search.schedule import Run
from happysim.trace.render.program_steps import activities_of, steps_of
from happysim.trace.render.server_values import accessor_changes
from happysim.trace.render.timed_facts import senders_of
from happysim.trace.render.values_read import changes_read

# The length of an edge to the sender of a step's message, to the receiver of one of its messages,
# and to the previous step of its program. Then the distance of a fault, of a client's step or a
# lost or duplicated message, and of any step; and how much further away a change is for each later
# one in its program.
_SENDER, _RECEIVER, _PREVIOUS, _FAULT, _CLIENT, _ANY, _OVERWRITTEN = 1, 1.5, 1.5, 2, 5, 20, 3
# The length of an edge from a timer to the reply that it acts on.
_REPLY = 0
# A timer that sends and changes nothing is left out if more than this many are like it.
_ROUTINE = 3
# A message is late if it takes this many times as long as the median, and as 1% of the run.
_LATE = 2
# The most characters of a message that is never cut off: three lines at 80 columns.
_SHORT = 150
# A longer run is not repeated for the changes of its variables.
EDITS_STEPS_MAX = 300
# The same limit if accessors have changed.
_ACCESSED_STEPS_MAX = 100
_NUMBER = re.compile(r"\d[\d.]*")
_EMPTY = ("''", "b''", "[]", "{}", "set()")
_MINOR = (StepKind.TRANSPORT, StepKind.CONNECT, StepKind.THREAD, StepKind.CONTINUE)


def cluster_of(run: Run) -> Cluster | None:
    """Return the ranked steps of `run`, or None unless it simulates several programs."""
    if "cluster" not in vars(run):  # A run is drawn many times.
        nodes = [each for each in run.worlds[0].own_nodes() if isinstance(each, ProgramNode)]
        is_cluster = nodes[1:] and not nodes[0].happysim_is_searched and run.schedule
        vars(run)["cluster"] = Cluster(run) if is_cluster else None
    return vars(run)["cluster"]  # type: ignore[no-any-return]


def _is_fault(choice: Choice) -> bool:
    """Return whether `choice` begins or ends a fault of a node or a link, not of one message."""
    if choice.kind in (Kind.DROP, Kind.DUPLICATE, Kind.WAIT):
        return False
    return choice.is_fault or choice.kind.is_timed


def _length_prefixes(steps: Iterable[ProgramStep | None]) -> set[Any]:
    """Return the packets that only give the size of the next one, on connections where all do."""
    streams = defaultdict[Any, list[Any]](list)
    for step in filter(None, steps):
        for part in step.arrivals:
            packet: Any = part.packet
            if part.kind is StepKind.DELIVER and type(packet.data) is bytes:
                streams[packet.end].append(packet)
    prefixes = set()
    for packets in streams.values():
        pairs = list(zip(packets[::2], packets[1::2], strict=False))
        if pairs and all(_is_size(head.data, len(body.data)) for head, body in pairs):
            prefixes.update(packets[::2])
    return prefixes


def _is_size(data: bytes, size: int) -> bool:
    is_decimal = data.strip().lstrip(b"0") == b"%d" % size
    return is_decimal or size in (int.from_bytes(data, "big"), int.from_bytes(data, "little"))


def _begins_work(step: ProgramStep) -> bool:
    return step.kind is StepKind.TIMER or any(part.kind is StepKind.HEAD for part in step.arrivals)


def _lasting_edits(activity: Activity) -> Iterator[Edit]:
    """Yield the edits of a step, without the local variables of a task that also returns in it."""
    returned = {part.actor for part in activity.slices if part.ending is Ending.RETURNS}
    for part in activity.slices:
        temporary = part.local_edits if part.actor in returned else ()
        yield from (edit for edit in part.main_edits if edit not in temporary)


def _is_informative(edit: Edit) -> bool:
    """Return whether `edit` of a variable does more than create a buffer or swap like objects."""
    if edit.how is How.ASSIGNED:
        return edit.after not in _EMPTY
    return edit.after != f"another {edit.before}"


def _joined(texts: list[str]) -> str:
    """Join the `texts` of one step, and count those that repeat."""
    parts = []
    for text, repeats in groupby(texts):
        count = len(list(repeats))
        parts.append(f"{text} ({count} times)" if count > 1 else text)
    return "; ".join(parts)


class Cluster:
    """The steps of `run` that are worth a row, `ranked` with the most important first.

    By step number, it has their `texts`, the `changes` of the values that the property reads, and
    a suffix that says how long a `late` message took, and which request an overtaken reply answers.
    """

    def __init__(self, run: Run) -> None:
        self.steps = dict(enumerate(steps_of(run), 1))
        accessed = accessor_changes(run)
        self.changes = accessed or changes_read(run, None)
        # Accessors say more in fewer lines than variables do.
        self.has_edits = len(self.steps) <= (_ACCESSED_STEPS_MAX if accessed else EDITS_STEPS_MAX)
        self.faults = [n for n, choice in enumerate(run.schedule, 1) if _is_fault(choice)]
        lengths = _length_prefixes(self.steps.values())
        self.texts, self._edges = dict[int, str](), defaultdict[int, list[tuple[float, int]]](list)
        pairs = zip(self.steps.values(), run.schedule, strict=True)
        shapes = [(e.program, _NUMBER.sub("", e.detail)) if e else of.kind for e, of in pairs]
        self._alike, senders = [1, *map(Counter(shapes).__getitem__, shapes)], senders_of(run)
        timers = {n for n, e in self.steps.items() if e and e.kind is StepKind.TIMER}
        sends = defaultdict[tuple[int, str], set[str]](set)  # By timer and message: the receivers.
        sent, heads, latest, stands_for, ages = (dict[Any, Any]() for _ in range(5))
        # The step that sent the message of each step, and the one that made the request of a reply.
        causes, requests = dict[int, int](), dict[int, int]()
        for number, choice in enumerate(run.schedule, 1):
            step = self.steps[number] or ProgramStep(StepKind.OTHER, "", "")
            sent |= {step.packet: senders[number - 1]} if choice.kind is Kind.DELIVER else {}
            texts, is_idle = [], self._alike[number] > _ROUTINE and number not in senders
            for part in step.arrivals if step.packet else (step, *step.arrivals):
                end = getattr(part.packet, "end", None)
                if part.packet in lengths:
                    continue
                if part.kind is StepKind.HEAD:
                    heads[end] = f"{part.detail} "
                elif part.kind not in _MINOR and not (part.kind is StepKind.TIMER and is_idle):
                    source = f"from {part.peer}: " if part.peer != step.peer else ""
                    texts.append(source + heads.pop(end, "") + part.detail)
                    sender = sent.get(part.packet) if part.packet else senders[number - 1]
                    if sender and not choice.is_fault:
                        ages[number] = (choice.at or 0) - (run.schedule[sender - 1].at or 0)
                        self._edges[number].append((_SENDER, stands_for[sender]))
                        causes[number], asked = stands_for[sender], causes.get(stands_for[sender])
                        if asked and run.schedule[asked - 1].node == choice.node:
                            requests[number] = asked
                        self._edges[stands_for[sender]].append((_RECEIVER, number))
                        if part.packet and sender in timers and sender in self.texts:
                            sends[sender, part.detail].add(choice.node)
            if texts or self.changes.get(number) or number == len(self.steps):
                self.texts[number] = _joined(texts) or step.detail
                if choice.kind not in (Kind.DROP, Kind.DUPLICATE):
                    self._edges[number].append((_PREVIOUS, latest.get(choice.node, 0)))
                    latest[choice.node] = number
            stands_for[number] = latest.get(choice.node, 0)
        for (number, text), names in sends.items():
            self.texts[number] += f"; sends {text} to {', '.join(sorted(names))}"
        limit = _LATE * max(median(ages.values() or [0]), (run.schedule[-1].at or 0) / 100)
        self.late = {n: f", {age / 1e9:.3g} s in flight" for n, age in ages.items() if age > limit}
        self._run, self._stands_for = run, stands_for
        self._follow_replies(run, requests)
        changing = [number for number in self.texts if self.changes.get(number)]
        self._causes = {
            other
            for number in (*changing, len(self.steps))
            for length, other in self._edges[number]
            if length == _REPLY or (length == _SENDER and other not in timers)
        }
        self.ranked = self._ranked(run)

    @cached_property
    def edits(self) -> dict[int, list[Edit]]:
        """The changes of the programs' variables, by the step whose row stands for them.

        Those of attributes and items come first. Of a plain variable, a row has only the last.
        """
        found = defaultdict[int, list[Edit]](list)
        if not self.has_edits:
            return found
        # The rows after which a timer without a row has fired, or the next message has begun to
        # arrive. Later changes are not theirs.
        ended = set[int]()
        for number, activity in activities_of(self._run, None)[0].items():
            row, step = self._stands_for[number], self.steps[number]
            if row != number and step and _begins_work(step):
                ended.add(row)
            if row not in ended:
                found[row] += _lasting_edits(activity)
        for row, edits in found.items():
            visible = (e for e in edits if _is_informative(e))
            plain = {e.path: e for e in visible if e.path.isidentifier()}
            found[row] = [*(e for e in edits if not e.path.isidentifier()), *plain.values()]
        return found

    @cached_property
    def repeats(self) -> set[int]:
        """The steps with a text that are no news, and change nothing that is read."""
        repeats = set()
        seen = defaultdict[str, set[tuple[str, str]]](set)  # By receiver: senders and texts.
        for number, text in self.texts.items():
            choice = self._run.schedule[number - 1]
            step = self.steps[number]
            if choice.kind is Kind.RESTART:
                seen[choice.node].clear()
            if step is None or choice.kind not in (Kind.DELIVER, Kind.FIRE):
                continue
            if step.kind is StepKind.TIMER:
                key = "", _NUMBER.sub("", step.detail)
                is_repeat = self._alike[number] > _ROUTINE and key in seen[choice.node]
            else:
                key = step.peer, text
                is_repeat = key in seen[choice.node]
            seen[choice.node].add(key)
            stores = any(not edit.path.isidentifier() for edit in self.edits.get(number, ()))
            if is_repeat and not (stores or self.changes.get(number) or number in self.late):
                repeats.add(number)
        # A change may follow from a message that has often come before.
        return repeats - self._causes - {len(self.steps)}

    def is_decisive(self, number: int) -> bool:
        """Return whether step `number` has a short message that changes what is read."""
        step = self.steps[number]
        is_message = step is not None and step.kind is StepKind.DELIVER
        return is_message and bool(self.changes.get(number)) and len(self.texts[number]) <= _SHORT

    def _follow_replies(self, run: Run, requests: dict[int, int]) -> None:
        """Link timers to the replies before them. `requests` has the step that each one answers."""
        newest, timers = dict[str, int](), dict[str, int]()
        for number in self.texts:
            node, step = run.schedule[number - 1].node, self.steps[number]
            if number not in requests:
                if step and step.kind is StepKind.TIMER:
                    if (asked := requests.get(newest.get(node, 0), -1)) >= timers.get(node, 0):
                        self._edges[number] += [(_REPLY, newest[node]), (_SENDER, asked)]
                    timers[node] = number
            elif requests[number] >= requests.get(newest.get(node, 0), 0):
                newest[node] = number
            elif number in self.late:
                self.late[number] += f", answers step {requests[number]}"

    def _ranked(self, run: Run) -> list[int]:
        waiting, later = [(-1.0, -len(self.steps))], Counter[str]()
        for number in reversed(self.texts):
            choice, step = run.schedule[number - 1], self.steps[number]
            is_fault = _is_fault(choice)
            distance = _FAULT if is_fault else _ANY if step and not choice.is_fault else _CLIENT
            waiting.append((distance + 2 * log2(self._alike[number]), -number))
            if self.changes.get(number) and not (step and step.kind is StepKind.START):
                waiting.append((_OVERWRITTEN * later[choice.node], -number))
                later[choice.node] += 1
        waiting, found = sorted(waiting), []
        while waiting:
            far, negated = heapq.heappop(waiting)
            found.append(-negated)
            if negated:
                for length, other in self._edges.pop(-negated, ()):
                    heapq.heappush(waiting, (far + length + log2(self._alike[other]) / 4, -other))
        return [*filter(None, dict.fromkeys(found))]
