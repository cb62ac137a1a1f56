"""The proof for all values proves nothing that a real run violates.

`python -m tests.oracles.test_counters_agree FIRST NUMBER` tries fresh seeds.
"""

import builtins
import sys
from collections import Counter
from functools import cache

import pytest

from happysim import Timing, World, bfs, check
from happysim.content import freeze
from happysim.invariants import leadership
from happysim.model import host, picks
from happysim.model.counters import forks, numbers, opaque, pasts
from happysim.sandbox import type_calls
from happysim.search.state_sets import prover
from happysim.search.state_sets.counters import chains, code_guard, graph, nodes
from properties.support.sizes import sized
from tests.oracles import counters_designs as designs
from tests.oracles.counters_comparison import SORTS, Unsound, compare, ladder_of, proved_by
from tests.oracles.random_counters import Design
from tests.oracles.retries_comparison import module_of
from tests.support.kernels import one_kernel


def compare_seed(seed):
    return compare(module_of(Design(seed).source).cluster, SORTS[seed % len(SORTS)], seed)


@pytest.mark.parametrize("first", sized([0], range(0, 48, 6)))
def test_no_property_of_a_random_design_is_proved_if_a_run_violates_it(first):
    tally = sum(map(compare_seed, range(first, first + 6)), Counter())
    assert tally["given up"]


def equate_values_on_one_side(patch):
    patch.setitem(freeze._THAWERS, numbers.Number, cache(numbers._thaw_number))


def keep_one_timer_for_each_side(patch):
    patch.setattr(nodes, "_with_blurred_timers", lambda after, before: after)


def cancel_all_timers_on_one_side(patch):
    patch.setattr(host, "is_blurred", lambda data: False)


def skip_steps_that_change_no_side(patch):
    patch.setattr(graph.CounterGraph, "merges_values", False)


def leave_type_as_it_is(patch):
    trust_all_code(patch)
    patch.setitem(vars(builtins), type_calls._NAME, type)


def trust_all_code(patch):
    patch.setattr(code_guard, "_unsupported_uses", lambda frame: ())


def ignore_caught_errors(patch):
    patch.setattr(forks.Forks, "check", lambda self: None)


def allow_hashes(patch):
    patch.setattr(opaque, "check_hash", lambda caller: None)


def allow_text(patch):
    patch.setattr(opaque.Opaque, "__repr__", lambda self: "?")


def merge_options(patch):
    patch.setattr(picks, "is_blurred", lambda option: False)


def keep_terms_of_any_form(patch):
    def is_at(value, invariant):
        return getattr(value, "_side", "at") == "at"

    patch.setattr(leadership, "matters_for_equality", is_at)


def rank_constants_below_counters(patch):
    patch.setattr(pasts, "_require_one_form", lambda invariant, form: None)


def count_on_timers_with_data(patch):
    patch.setattr(graph, "_has_users_data", lambda timer: False)
    patch.setattr(prover, "reaches_quiescence", lambda search: True)


def look_for_chains_of_one_link(patch):
    has_chain = chains.has_chain
    patch.setattr(chains, "has_chain", lambda vectors: has_chain(vectors[-1:]))


def with_kind(kind):
    return designs.is_good.over(designs.one, kind=kind)


# Each unsound variant, with a property that it proves although a run violates it.
VARIANTS = [
    (equate_values_on_one_side, with_kind(designs.ByOrder)),
    (keep_one_timer_for_each_side, designs.few_jobs_end),
    (cancel_all_timers_on_one_side, with_kind(designs.ByRenewedTimer)),
    (skip_steps_that_change_no_side, designs.stays_above_earlier),
    (leave_type_as_it_is, with_kind(designs.ByType)),
    (trust_all_code, with_kind(designs.ByAliasOfType)),
    (trust_all_code, with_kind(designs.ByIdentity)),
    (trust_all_code, with_kind(designs.ByDefault)),
    (trust_all_code, with_kind(designs.ByOtherError)),
    (trust_all_code, with_kind(designs.ByMethodOfInt)),
    (ignore_caught_errors, with_kind(designs.ByCaughtError)),
    (ignore_caught_errors, with_kind(designs.BySwallowing)),
    (allow_hashes, with_kind(designs.BySet)),
    (allow_text, with_kind(designs.ByText)),
    (allow_text, designs.text_is_short),
    (merge_options, with_kind(designs.ByChoice)),
    (keep_terms_of_any_form, designs.one_leader),
    (rank_constants_below_counters, designs.never_sinks),
    (count_on_timers_with_data, designs.never_rests),
]


@one_kernel
@pytest.mark.parametrize(("variant", "prop"), VARIANTS)
def test_a_bug_is_proved_only_by_an_unsound_variant(variant, prop, monkeypatch):
    assert check(prop, by=bfs(), max_worlds=200_000).broken
    ladder = ladder_of([prop])
    assert not ladder.is_active
    assert not proved_by(ladder)
    variant(monkeypatch)
    assert prop in proved_by(ladder_of([prop]))


@one_kernel
@pytest.mark.parametrize(
    "prop",
    [
        with_kind(designs.ByThaw),
        with_kind(designs.ByChangedLoop),
        with_kind(designs.ByOrderOfSet),
        with_kind(designs.ByCachedHash),
        designs.is_good.over(lambda: World.of(designs.ByOverflow("n"), timing=Timing())),
        designs.clock_rises,
        designs.one_leader_per_ballot,
    ],
)
def test_a_bug_at_the_edge_of_the_engine_is_not_proved(prop):
    ladder = ladder_of([prop])
    assert not ladder.is_active
    assert prop not in proved_by(ladder)


@one_kernel
@pytest.mark.parametrize("variant", [equate_values_on_one_side, look_for_chains_of_one_link])
def test_random_designs_catch_an_unsound_variant(variant, monkeypatch):
    variant(monkeypatch)
    with pytest.raises(Unsound):
        sum(map(compare_seed, range(40)), Counter())


if __name__ == "__main__":
    start, number = map(int, sys.argv[1:])
    total = Counter()
    for fresh in range(start, start + number):
        try:
            total += compare_seed(fresh)
        except Unsound as error:
            print(f"seed {fresh}: {error}")  # noqa: T201
            total["unsound"] += 1
    print(dict(total))  # noqa: T201
    sys.exit(bool(total["unsound"]))
