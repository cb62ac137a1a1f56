"""Moving a condition into a helper, a method or a variable does not hide that it never held."""

from __future__ import annotations

import sys
from concurrent.futures import ProcessPoolExecutor
from itertools import combinations

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    check,
    explore,
    monitor,
    simulated,
    step_always,
)


class Server(Node):
    elects: bool = False
    role: str = "follower"
    term: int = 0
    log: list[int] = []
    is_corrupt: bool = False

    @action(when=lambda self: self.term < 2)
    def tick(self, host):
        self.term += 1
        self.role = "candidate"
        if self.elects and self.term == 2:
            self.role = "leader"
            self.log = [1]

    def leads(self):
        return self.role == "leader"

    def check_log(self):
        if self.leads():
            assert self.log


def pair(elects=False, kind=Server):
    return World.of(kind("a", elects), kind("b"), faults=Faults(crashes=1))


def is_leader(node):
    return node.role == "leader"


def is_live_leader(node):
    return node.is_up and is_leader(node)


def leaders(world):
    return [node for node in world.nodes(Server) if node.role == "leader"]


def yielded_leaders(world):
    for node in world.nodes(Server):
        if not node.is_up:
            continue
        if node.leads():
            yield node


def collected_leaders(world):
    found = []
    for node in world.nodes(Server):
        if is_leader(node):
            found.append(node)
    return found


def leader_of(world):
    return next((node for node in world.nodes(Server) if node.leads()), None)


def leader_pairs(world):
    return combinations(leaders(world), 2)


def leader_count(world):
    return len(leaders(world))


def has_log(node):
    return len(node.log) > 0


def assert_log(node):
    assert node.log


def with_function(world):
    for node in world.nodes(Server):
        if is_leader(node):
            assert node.log


def with_method(world):
    for node in world.nodes(Server):
        if not node.leads():
            continue
        assert_log(node)


def with_conjunction(world):
    for node in world.nodes(Server):
        if is_live_leader(node):
            assert node.log


def below_is_up(world):
    return all(not n.is_up or not n.leads() or has_log(n) for n in world.nodes(Server))


def over_list(world):
    for node in leaders(world):
        assert node.log


def over_generator(world):
    return all(has_log(node) for node in yielded_leaders(world))


def over_collected(world):
    return all(node.log for node in collected_leaders(world))


def over_variable(world):
    found = [node for node in world.nodes(Server) if node.role in {"leader", "deputy"}]
    for node in found:
        assert node.log


def unless_none(world):
    leader = leader_of(world)
    return leader is None or leader.term > 0


def over_pairs(world):
    for first, second in leader_pairs(world):
        assert first.term != second.term


def if_several(world):
    found = leaders(world)
    if len(found) > 1:
        assert found[0].term != found[1].term


def two_at_once(world):
    if world["a"].leads() and world["b"].leads():
        assert world["a"].term != world["b"].term


def counted(world):
    return leader_count(world) <= 1


def distinct(world):
    terms = [node.term for node in leaders(world)]
    assert len(terms) == len(set(terms))


def asserted_in_method(world):
    for node in world.nodes(Server):
        node.check_log()


def delegated(world):
    return counted(world)


def with_nested_helpers(world):
    def elected():
        return [node for node in world.nodes(Server) if node.role == "leader"]

    for node in elected():
        assert node.log


def in_order(world):
    log = world["a"].log
    return log == sorted(log) or f"the log is {log}"


def above_zero(world):
    if len(world["a"].log) > 0:
        assert world["a"].term == 2


def over_filter(world):
    return all(node.log for node in filter(Server.leads, world.nodes(Server)))


def over_filter_with_lambda(world):
    for node in filter(lambda node: node.role == "leader", world.nodes(Server)):
        assert node.log


def if_else(world):
    return all(has_log(node) if node.leads() else True for node in world.nodes(Server))


def else_if(world):
    return True if not world["a"].leads() else has_log(world["a"])


def with_walrus(world):
    if found := leaders(world):
        assert found[0].log


def prints_last(world):
    for node in leaders(world):
        assert node.log
        sys.stdout.write(node.name)


def excludes_the_other(world):
    if world["a"].role == "leader":
        assert world["b"].role != "leader"


def with_element(world):
    for node in world.nodes(Server):
        if 1 in node.log:
            assert node.term == 2


def in_else(world):
    for node in world.nodes(Server):
        if node.role != "leader":
            continue
        else:
            assert node.log


def with_elif(world):
    for node in world.nodes(Server):
        if node.role == "leader":
            assert node.log
        elif node.role == "observer":
            assert not node.log
        else:
            pass


def in_match(world):
    for node in world.nodes(Server):
        match node.role:
            case "leader":
                assert node.log
            case "follower" | "candidate":
                pass
            case _:
                return True
    return True


def in_try(world):
    for node in world.nodes(Server):
        try:
            if node.role == "leader":
                assert node.log[0] == 1
        except IndexError:
            continue


def in_while(world):
    node = world["a"]
    while node.role == "leader":
        assert node.log
        break


def by_index(world):
    index = 0
    while index < len(world["a"].log):
        assert world["a"].log[index] == 1
        index += 1


ROLE = "`node.role == 'leader'` was never true"
LACKS = {
    by_index: "`world['a'].log` was always empty",
    in_else: "`node.role != 'leader'` was never false",
    with_elif: ROLE,
    in_match: ROLE,
    in_try: ROLE,
    in_while: ROLE,
    with_function: "`is_leader(node)` was never true",
    with_method: "`not node.leads()` was never false",
    with_conjunction: "`is_leader(node)` was never true",
    below_is_up: "`not n.leads()` was never false",
    over_list: ROLE,
    over_generator: "`node.leads()` was never true",
    over_collected: "`is_leader(node)` was never true",
    over_variable: "`node.role in {'leader', 'deputy'}` was never true",
    unless_none: "`node.leads()` was never true",
    over_pairs: ROLE,
    if_several: ROLE,
    two_at_once: "`world['a'].leads()` was never true",
    counted: "`leader_count(world)` was always 0",
    distinct: "`len(terms)` was always 0",
    asserted_in_method: "`self.leads()` was never true",
    delegated: "`leader_count(world)` was always 0",
    with_nested_helpers: ROLE,
    over_filter: "`filter(Server.leads, world.nodes(Server))` was always empty",
    over_filter_with_lambda: ROLE,
    if_else: "`node.leads()` was never true",
    else_if: "`not world['a'].leads()` was never false",
    with_walrus: ROLE,
    prints_last: ROLE,
    excludes_the_other: "`world['a'].role == 'leader'` was never true",
    with_element: "`1 in node.log` was never true",
    in_order: "`log` was always empty",
    above_zero: "`world['a'].log` was always empty",
}


def lacks(prop, **options):
    return [note.brief for note in explore(prop.scenario, prop, **options).warnings]


@pytest.mark.parametrize(("function", "lack"), LACKS.items())
def test_a_condition_in_a_helper_is_a_doubt_only_if_it_never_holds(function, lack):
    prop = always(pair)(function)
    assert lacks(prop) == [lack]
    assert check(prop).unknown
    assert check(prop.over(pair, elects=True)).holds


def corrupt(world):
    return [node for node in world.nodes(Server) if node.is_corrupt]


def is_ahead(node):
    return len(node.log) > node.term


def depth(count):
    return count > 0 and depth(count - 1)


def report(node):
    raise AssertionError(node.name)


def none_is_corrupt(world):
    assert not corrupt(world)
    return len(corrupt(world)) == 0


def returns_for_each(world):
    for node in corrupt(world):
        return f"{node.name} is corrupt"
    return True


def reports_each(world):
    for node in corrupt(world):
        report(node)


def explain(node):
    if node.log:
        return f"{node.name} has corrupt entries"
    return f"{node.name} is corrupt"


def explains_each(world):
    for node in corrupt(world):
        return explain(node)
    return True


def no_live_one(world):
    for node in corrupt(world):
        if node.is_up:
            return False
    return not any(node.is_up for node in corrupt(world))


def corrupt_and_up(world):
    return not (world["a"].is_corrupt and world["a"].is_up)


def relates_two_fields(world):
    for node in world.nodes(Server):
        if is_ahead(node):
            assert node.leads()


def recursive(world):
    if depth(world["a"].term):
        assert world["a"].log


def fails_after_an_if(world):
    for node in corrupt(world):
        if node.log:
            sys.stdout.write(str(node.log))
        pytest.fail("it is corrupt")


def fails_in_either_branch(world):
    if world["a"].is_corrupt:
        if world["a"].log:
            raise AssertionError("it has corrupt entries")
        else:
            raise AssertionError("it is corrupt")


def has_two_messages(world):
    for node in corrupt(world):
        if node.log:
            return "it has corrupt entries"
        return "it is corrupt"
    return True


def fail_if(condition):
    if condition:
        raise AssertionError


def fails_by_a_constant(world):
    if world["a"].is_corrupt:
        fail_if(True)


def denies_its_filter(world):
    for server in corrupt(world):
        assert not server.is_corrupt, server.name


def denies_a_copy(world):
    found = corrupt(world)
    if not found:
        return
    names = [node.name for node in found]
    assert not names, names


def denies_its_walrus(world):
    if found := corrupt(world):
        assert len(found) == 0, found


def validated(node):
    if len(node.log) > node.term:
        raise AssertionError(node.name)
    return node


def raises_in_a_value(world):
    node = validated(world["a"])
    if node.leads():
        assert node.log


@pytest.mark.parametrize(
    "function",
    [
        fails_after_an_if,
        fails_in_either_branch,
        has_two_messages,
        fails_by_a_constant,
        denies_its_filter,
        denies_a_copy,
        denies_its_walrus,
        raises_in_a_value,
        none_is_corrupt,
        returns_for_each,
        reports_each,
        explains_each,
        no_live_one,
        corrupt_and_up,
        relates_two_fields,
    ],
)
def test_a_bad_state_that_never_occurs_stays_a_pass_behind_a_helper(function):
    assert check(always(pair)(function)).holds


def test_a_lambda_is_read_although_its_line_has_another():
    prop = always(pair)(lambda w: all(n.log for n in filter(lambda n: n.leads(), w.nodes(Server))))
    assert lacks(prop) == ["`n.leads()` was never true"]


def test_a_recursive_helper_is_read_to_an_end():
    assert check(always(pair)(recursive)).holds


def test_a_loop_over_pairs_needs_only_one_of_them():
    @always(pair, elects=True)
    def logs_of_pairs(world):
        for first, second in combinations(leaders(world), 2):
            for entry in first.log:
                assert entry in second.log

    assert check(logs_of_pairs).holds


def test_a_helper_that_selects_nodes_hides_no_later_condition():
    def sound(world):
        return [node for node in world.nodes(Server) if not node.is_corrupt]

    @always(pair)
    def has_entries(world):
        for node in sound(world):
            if node.leads():
                assert node.log

    assert lacks(has_entries) == ["`node.leads()` was never true"]


def test_an_override_that_checks_something_counts():
    class Strict(Server):
        def check_log(self):
            assert len(self.log) <= self.term

    assert check(always(pair, kind=Strict)(asserted_in_method)).holds


def checked_leaders(world):
    assert world["a"].term <= 2
    return leaders(world)


def test_an_assertion_in_a_helper_that_gives_a_value_counts():
    def in_loop(world):
        for node in checked_leaders(world):
            assert node.log

    def in_variable(world):
        found = checked_leaders(world)
        return len(found) <= 1

    assert check(always(pair)(in_loop)).holds
    assert check(always(pair)(in_variable)).holds


def test_a_branch_that_always_fails_is_not_a_check():
    def is_never_leader(world):
        for node in leaders(world):
            if node.log:
                sys.stdout.write(str(node.log))
            return False
        return True

    assert check(always(pair)(is_never_leader)).holds


def test_a_violation_behind_a_helper_is_still_found():
    @always(pair, elects=True)
    def never_logs(world):
        for node in leaders(world):
            assert not node.log

    assert check(never_logs).broken


def test_a_step_has_its_condition_in_a_helper():
    @step_always(pair)
    def keeps_log(before, after):
        if is_leader(before["a"]):
            assert after["a"].log == before["a"].log or not after["a"].is_up

    assert lacks(keeps_log) == ["`is_leader(before['a'])` was never true"]
    assert check(keeps_log.over(pair, elects=True)).holds


def test_a_step_may_need_its_two_states_to_differ():
    @step_always(pair, elects=True)
    def begins_with_entry(before, after):
        elected = [node for node in after.nodes(Server) if node.role == "leader"]
        for node in elected:
            if before[node.name].role != "leader":
                assert node.log

    @step_always(pair)
    def forgets(before, after):
        if before["a"].is_up and not after["a"].is_up:
            assert after["a"].term == 0

    assert check(begins_with_entry).holds
    assert check(forgets).holds


@pytest.mark.slow  # It starts a process.
def test_a_worker_runs_the_copies_of_helpers():
    pytest.importorskip("cloudpickle")

    def calm(elects):
        return World.of(Server("a", elects), Server("b"))

    with ProcessPoolExecutor(1) as executor:
        by = simulated(runs=2, until=5, executor=executor)
        assert len(lacks(always(calm, elects=False)(asserted_in_method), by=by)) == 1
        assert lacks(always(calm, elects=True)(asserted_in_method), by=by) == []


def test_a_monitor_whose_checks_never_run_is_a_doubt():
    @monitor(pair)
    class one_leader_per_term:
        def __init__(self):
            self.leaders = {}

        def __call__(self, world, moved):
            node = world[moved]
            if node.role == "leader":
                assert self.leaders.setdefault(node.term, moved)

    assert lacks(one_leader_per_term) == [ROLE]
    assert check(one_leader_per_term).unknown
    by = simulated(runs=2, until=5)
    assert ROLE in lacks(one_leader_per_term, by=by)
    electing = one_leader_per_term.over(pair, elects=True)
    assert check(electing).holds
    assert ROLE not in lacks(electing, by=by)
    everything = explore(electing.scenario, always(pair, elects=True)(lambda world: True))
    report = explore(electing.scenario, electing)
    assert report.complete
    assert report.worlds >= everything.worlds


def test_a_condition_on_the_state_of_a_monitor_is_not_a_trigger():
    @monitor(pair)
    class remembers:
        def __init__(self):
            self.has_begun = False

        def __call__(self, world, moved):
            if self.has_begun:
                assert world[moved].term >= 0
            self.has_begun = True

    assert check(remembers).holds


def test_a_monitor_may_store_something_before_its_condition():
    @monitor(pair)
    class stores_first:
        def __init__(self):
            self.terms = {}

        def __call__(self, world, moved):
            node = world[moved]
            self.terms[moved] = node.term
            if node.role == "leader":
                assert node.term == max(self.terms.values())

    assert lacks(stores_first) == [ROLE]


def test_a_check_in_a_method_of_a_monitor_counts():
    @monitor(pair)
    class checks_in_method:
        def __init__(self):
            self.terms = {}

        def __call__(self, world, moved):
            node = world[moved]
            if node.role == "leader":
                assert node.log
            self.terms[moved] = self.term_of(node)

        def term_of(self, node):
            assert node.term <= 2
            return node.term

    assert check(checks_in_method).holds


def checks_in_else(world):
    for node in world.nodes(Server):
        if node.role == "leader":
            assert node.log
        else:
            assert not node.log


def checks_in_last_case(world):
    for node in world.nodes(Server):
        match node.role:
            case "leader":
                assert node.log
            case _:
                assert not node.log


def fails_in_else(world):
    for node in world.nodes(Server):
        match node.role:
            case "follower" | "candidate":
                pass
            case _:
                return "an unknown role"
    return True


def fails_in_handler(world):
    for node in world.nodes(Server):
        try:
            rank = {"follower": 0, "candidate": 1, "leader": 2}[node.role]
            if node.role == "leader":
                assert rank == 2
        except KeyError:
            return False
    return True


@pytest.mark.parametrize(
    "function", [checks_in_else, checks_in_last_case, fails_in_else, fails_in_handler]
)
def test_a_branch_that_checks_or_forbids_something_is_not_vacuous(function):
    assert check(always(pair)(function)).holds
