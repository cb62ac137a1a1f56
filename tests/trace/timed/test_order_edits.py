"""The edits that the shrinker tries on an order of steps."""

from __future__ import annotations

from happysim import Choice, Kind
from happysim.trace.timed import order_edits as edits
from happysim.trace.timed.ordered_run import GAP_MIN, Step


def order_of(*texts, gaps=None):
    gaps = gaps or [GAP_MIN] * len(texts)
    return [Step(Choice.parse(text), gap) for text, gap in zip(texts, gaps, strict=True)]


def texts_of(parts):
    return [[*map(str, part)] for part in parts]


def test_the_steps_after_a_removed_one_keep_their_times():
    order = order_of(*["fire a tick"] * 4, gaps=[1, 2, 4, 8])
    assert [step.gap for step in edits.without(order, [order[1].choice])] == [1, 6, 8]


def test_hurrying_shortens_only_the_long_gaps_of_its_range():
    long = 2 * GAP_MIN
    order = order_of(*["fire a tick"] * 4, gaps=[long, 0, long, long])
    assert [step.gap for step in edits.hurried(order, 1, 3)] == [long, 0, GAP_MIN, long]


def test_a_program_s_timers_merge_into_its_step_of_that_instant_until_a_fault():
    steps = [
        ("deliver n -> p Go() drawing app.f#0001 1 of 6", 5),
        ("fire n tick", 0),
        ("fire n tick", 0),
        ("fire p run drawing app.g#0002 2 of 6", 0),
        ("fire p run", 1),
        ("pause p", 0),
        ("fire p run", 0),
        ("deliver n -> p Go()", 0),
    ]
    texts, gaps = zip(*steps, strict=True)
    first, *others = edits.merged(order_of(*texts, gaps=gaps), ["p"])
    assert (first.choice.kind, first.gap) == (Kind.DELIVER, 5)
    assert first.choice.drawing == "app.f#0001 1 of 6, app.g#0002 2 of 6"
    assert [(str(choice), gap) for choice, gap in others] == [*steps[1:3], *steps[4:]]


def test_long_cuts_keep_the_two_ends_in_growing_sizes():
    assert list(edits.long_cuts(range(13))) == []
    cuts = list(edits.long_cuts(range(20)))
    sizes_and_heads = [(8, 0), (8, 2), (8, 4), (8, 6), (12, 0), (12, 3), (12, 6), (12, 9)]
    assert cuts == [[*range(head), *range(20 - size + head, 20)] for size, head in sizes_and_heads]


def test_a_loop_leads_to_a_step_of_the_same_sort_and_spans_no_fault():
    tick, ping, pong = "fire a tick", "deliver a -> b Ping(n=1)", "deliver a -> b Ping(n=2)"
    order = order_of(tick, tick, ping, "fire b tick", pong, tick, "crash b", tick)
    assert edits.loops(order) == [(0, 5), (1, 5), (2, 4), (0, 1)]


def test_a_call_is_known_by_its_client_and_number():
    request, answer = "deliver c -> s Get() as call 2", "deliver s -> c answer 1 to call 2"
    found = [edits.operations(step.choice) for step in order_of(request, answer, "fire c sleep")]
    assert found == [[("c", 2)], [("c", 2)], ()]


def test_a_client_s_steps_are_split_before_each_sleep():
    sleep, ask, timeout = "fire c sleep", "deliver c -> s Get() as call 1", "fire c timeout"
    order = order_of(sleep, ask, "fire s tick", timeout, "pause c", sleep, "fire d sleep")
    everything = [[sleep, ask, timeout, sleep], ["fire d sleep"]]
    assert texts_of(edits.clients(order, ["c", "idle", "d"])) == everything
    assert texts_of(edits.calls(order, ["c", "d"])) == [
        [sleep, ask, timeout],
        [sleep],
        everything[1],
    ]


def test_deliveries_between_nodes_come_link_by_link():
    routes = ["c -> a", "b -> a", "x -> a", "a -> x", "a -> b"]
    order = order_of(*(f"deliver {route} M()" for route in routes), "drop a -> b M()")
    expected = [[f"deliver {route} M()"] for route in ("b -> a", "a -> b", "c -> a")]
    assert texts_of(edits.deliveries(order, "abc")) == expected


def test_all_losses_are_of_one_sort_and_a_fault_of_none():
    texts = "deliver a -> b M(n=1)", "drop a -> b M(n=1)", "invoke c -> s Get()", "crash a"
    assert [edits.sorts(step.choice) for step in order_of(*texts)] == [
        ((Kind.DELIVER, "M"), (Kind.DELIVER, "M", "b", "a")),
        ((Kind.DROP, ""), (Kind.DROP, "", "b", "a")),
        ((Kind.INVOKE, ""), (Kind.INVOKE, "", "c", "")),
        (),
    ]
