"""Tests state keys: the values by which a child process declares two of its states equal.

The child is taken on walks through the cached steps, and must give the cached replies. This is
conformance testing of a state machine. The walks cover every pair of consecutive steps (1-switch
coverage; Chow 1978), so every step that led to a state is followed by every input that was tried
there. That exposes hidden state that one step sets and the next one reveals. Hidden counters need
longer walks, so each input is also repeated, and there are random walks.

No finite test proves a key, because a hidden counter can be longer than any walk. So a verdict that
rests on keys says so.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from happysim.content.prng import Random
from happysim.external.child import Exchange, history

# Each kind of long walk gets this many inputs, or a share of the pairs if that is more.
_INPUTS_MIN = 2048
_PAIRS_PER_INPUT = 8
_RANDOM_WALKS_MIN = 32

# The exchanges of one step: its input, and the answers to its questions.
_Step = tuple[Exchange, ...]
_Graph = dict[str, list[_Step]]


def walks(cached: Mapping[str, Mapping[bytes, Exchange]], merged: bool) -> Iterator[list[Exchange]]:
    """Yield input sequences that test a child process against its `cached` replies.

    `cached` maps each state and input to the recorded reply. Each sequence begins with `start`. If
    `merged`, some state was reached by two histories, and longer sequences are added.
    """
    graph: _Graph = {}
    for state, exchanges in cached.items():
        steps = [step for each in exchanges.values() for step in _completed((each,), cached)]
        # Steps that stay in their state come first, so that one walk covers many of them.
        graph[state] = sorted(steps, key=lambda step: step[-1].state != state)
    steps = [step for each in graph.values() for step in each if not _is_answer(step[0])]
    yield from _pairs(graph, steps)
    if merged and steps:
        pairs = sum(len(graph.get(step[-1].state, ())) for step in steps)
        budget = max(_INPUTS_MIN, pairs // _PAIRS_PER_INPUT)
        yield from _repeats(graph, steps, budget // len(steps))
        yield from _random_walks(graph, steps, budget)


def _is_answer(exchange: Exchange) -> bool:
    return exchange.before is not None and "ask" in exchange.before.reply.last


def _completed(step: _Step, cached: Mapping[str, Mapping[bytes, Exchange]]) -> Iterator[_Step]:
    pending = [step]
    while pending:
        step = pending.pop()
        if "ask" in step[-1].reply.last:
            pending += [(*step, each) for each in cached.get(step[-1].state, {}).values()]
        else:
            yield step


def _pairs(graph: _Graph, steps: list[_Step]) -> Iterator[list[Exchange]]:
    # By step: how many of the steps that can follow it have not been tried after it.
    untried = {step: len(graph.get(step[-1].state, ())) for step in steps}
    for first in steps:
        if not untried[first] and first[0].before is None:
            yield list(first)
        while untried[first]:
            walk = history(first[-1])
            step: _Step | None = first
            while step is not None:
                following = graph.get(step[-1].state, [])
                if left := untried[step]:
                    untried[step] = left - 1
                    step = following[-left]
                else:
                    step = next(filter(untried.__getitem__, following), None)
                walk += step or ()
            yield walk


def _again(graph: _Graph, step: _Step, times: int) -> list[_Step]:
    """Return the cached steps that repeat the input of `step` up to `times` more times."""
    found: list[_Step] = []
    for _ in range(times):
        following = graph.get(step[-1].state, ())
        same = [each for each in following if each[0].line == step[0].line]
        if not same:
            break
        step = next((each for each in same if each[-1].line == step[-1].line), same[0])
        found.append(step)
    return found


def _repeats(graph: _Graph, steps: list[_Step], times: int) -> Iterator[list[Exchange]]:
    for first in steps:
        if len(more := _again(graph, first, times)) > 1:
            yield history(first[-1]) + [each for step in more for each in step]


def _random_walks(graph: _Graph, steps: list[_Step], budget: int) -> Iterator[list[Exchange]]:
    random, left = Random(0, "audit"), budget
    # In a small graph without cycles, a few short walks are all there is.
    for number in range(max(_RANDOM_WALKS_MIN, len(steps))):
        walk = history(random.choice(steps)[-1])
        end = len(walk) + (64 if number else _INPUTS_MIN // 2)
        while len(walk) < end and (following := graph.get(walk[-1].state)):
            step = random.choice(following)
            more = _again(graph, step, random.below(2) << random.below(6))
            walk += [each for one in (step, *more) for each in one]
        yield walk
        left -= len(walk)
        if left <= 0:
            return
