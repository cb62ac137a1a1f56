"""The oracle of the proof for all values: it must prove nothing that a real run violates.

Random runs on real integers reach some states. Each gives a property that says "no state is like
this one": with these flags, and with its integers in this order. The product's own second witness
withholds nothing, so that the search is judged alone, and it must have no objection either.
"""

import operator
from collections import Counter
from functools import partial
from itertools import pairwise
from random import Random
from unittest.mock import patch

from happysim import always, step_always
from happysim.invariants import monotonic, single_leader_per_term
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import SECOND
from happysim.search.state_sets import prover
from happysim.search.state_sets.confirmation import disagreement
from happysim.search.state_sets.counters.lowering import Counters, with_drawn_clocks
from happysim.search.state_sets.ladder import Ladder
from happysim.spec.property import Sort
from happysim.spec.scenario import Bounds

WORK_MAX = SECOND // 2
SORTS = ("states", "steps", "leaders", "states", "monotonic", "steps")
_RUNS = 20
_STEPS = 50
# So many reached patterns are compared, the rarest ones.
_PATTERNS = 8


class Unsound(AssertionError):
    """A property was proved that a real run violates."""


def ladder_of(properties, work_max=WORK_MAX, disagreements=None):
    """Return the ladder for all values after its last turn. No run withholds its proofs.

    The product's runs only add their objections to `disagreements`, if that is given.
    """

    def note(*arguments):
        if disagreements is not None and (objection := disagreement(*arguments)):
            disagreements.append(objection)

    scenario = properties[0].scenario
    witness = None
    if scenario.tables.declared.timing is not None:
        witness = CheckedSearch(with_drawn_clocks(scenario), [], Bounds())
    with patch.object(prover, "disagreement", note):
        ladder = Ladder(prover.Prover(scenario, properties, Bounds()), Counters(), witness)
        while ladder.is_active and ladder.work < work_max:
            ladder.take_turn()
    return ladder


def proved_by(ladder):
    return {prop for search in ladder.searches for prop in search.proved}


def real_steps(scenario, seed):
    """Yield the state before and after each step of some random runs."""
    if scenario.tables.declared.timing is not None:
        scenario = with_drawn_clocks(scenario)
    random = Random(seed)
    for _ in range(_RUNS):
        world = random.choice(list(scenario.worlds.values()))
        for _ in range(_STEPS):
            steps = list(world.enabled())
            if not steps:
                break
            kind = random.choice(sorted({choice.kind for choice, _, _ in steps}))
            after = world.take(*random.choice([step for step in steps if step[0].kind is kind]))
            yield world, after
            world = after


def _flags(worlds):
    return tuple((node.f, node.g) for world in worlds for node in world.nodes())


def _integer(worlds, place):
    index, name, field = place
    return getattr(worlds[index][name], field)


def _pattern(worlds, places):
    """Return the flags, `places` in order of value, each gap up to 2, and if all are high."""
    ordered = tuple(sorted(places, key=partial(_integer, worlds)))
    values = [_integer(worlds, place) for place in ordered]
    gaps = tuple(min(high - low, 2) for low, high in pairwise(values))
    return _flags(worlds), ordered, gaps, values[0] > 2


def _differs(pattern, *worlds):
    flags, places, gaps, are_high = pattern
    if _flags(worlds) != flags:
        return True
    values = [_integer(worlds, place) for place in places]
    for (low, high), gap in zip(pairwise(values), gaps, strict=True):
        compare = operator.ge if gap == 2 else operator.eq
        if not compare(high - low, gap):
            return True
    return (values[0] > 2) != are_high


def _property(scenario, pattern, is_of_steps):
    if is_of_steps:
        return step_always(scenario)(lambda before, after: _differs(pattern, before, after))
    return always(scenario)(lambda world: _differs(pattern, world))


def _patterns(cluster, is_of_steps, seed):
    """Return properties that real runs violate, and one that they do not."""
    random = Random(seed)
    indexes = range(2 if is_of_steps else 1)
    places = random.sample(
        [(i, name, field) for i in indexes for name in "ab" for field in "xy"], 3
    )
    scenario = always(cluster)(lambda world: True).scenario
    seen = Counter(
        _pattern(step if is_of_steps else step[1:], places) for step in real_steps(scenario, seed)
    )
    rarest = sorted(seen, key=seen.get)[:_PATTERNS]
    violated = [_property(scenario, pattern, is_of_steps) for pattern in rarest]
    reversed_orders = [(flags, order[::-1], *rest) for flags, order, *rest in rarest]
    unseen = [pattern for pattern in reversed_orders if pattern not in seen and any(pattern[2])]
    return violated, [_property(scenario, pattern, is_of_steps) for pattern in unseen[:1]]


def is_violated(prop, seed=0):
    """Return whether a random run violates `prop`."""
    for before, after in real_steps(prop.scenario, seed):
        worlds = (before, after) if prop.sort is Sort.STEP_ALWAYS else (after,)
        if prop.applies_to(after) and prop.judge(*worlds) is not None:
            return True
    return False


def compare(cluster, sort, seed, work_max=WORK_MAX):
    """Raise `Unsound`, or count the outcomes for the random design `cluster`."""
    pick = Random(seed).choice
    if sort in ("states", "steps"):
        violated, others = _patterns(cluster, sort == "steps", seed)
    else:
        if sort == "leaders":
            prop = single_leader_per_term(cluster, term=pick("xy"), leads=pick("fg"))
        else:
            prop = monotonic(cluster, pick("xy"), across_crashes=pick([True, False]))
        violated, others = ([prop], []) if is_violated(prop, seed) else ([], [prop])
    disagreements = []
    ladder = ladder_of([*violated, *others], work_max, disagreements)
    proved = proved_by(ladder)
    if not proved.isdisjoint(violated):
        raise Unsound(f"{sort}: a property is proved, but a run violates it")
    if disagreements:
        raise Unsound(f"{sort}: {disagreements[0]}")
    alarms = [prop for prop in violated if ladder.obstacle(prop)]
    return Counter(
        {
            "designs": 1,
            "violated properties": len(violated),
            "given up": len(alarms),
            "proofs of others": len(proved.intersection(others)),
            "unfinished": ladder.is_active,
        }
    )
