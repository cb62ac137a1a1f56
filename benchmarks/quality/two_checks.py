"""Counts the ways to write a property for which two bugs are merged, or one bug is split.

    python -m benchmarks.quality.two_checks

Each property checks a warehouse for negative stock and for orders that were shipped unpaid. Each
bug is shown to it with three sets of values.
"""

import enum
import functools
import io
import json
import textwrap
import unittest
from dataclasses import dataclass

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    monitor,
    quiescent,
    step_always,
)
from happysim.spec.failure_kinds import kind_of_verdict

OVERSOLD = [{"bolt": -1}, {"red paint": -20, "nut": -3}, {"SKU-77": -2}]
UNPAID = [["order 1"], ["rush order", "gift"], ["A7"]]
WAYS = []


class Depot(Node):
    stock: dict
    shipped: list
    paid: tuple = ("first",)
    is_open: bool = True

    @action(when=lambda self: self.is_open)
    def close(self, host):
        self.is_open = False

    def check_invariants(self):
        assert min(self.stock.values()) >= 0
        assert set(self.shipped) <= set(self.paid)

    @property
    def is_sound(self):
        if any(count < 0 for count in self.stock.values()):
            return False
        return all(order in self.paid for order in self.shipped)


def warehouse(stock=(), shipped=()):
    return World.of(Depot("d", {"nail": 5, **dict(stock)}, ["first", *shipped]))


def way(decorator=always):
    return lambda function: WAYS.append((decorator, function))


def oversold(world):
    return [item for item, count in world["d"].stock.items() if count < 0]


def unpaid(world):
    return [order for order in world["d"].shipped if order not in world["d"].paid]


@way()
def nested_loops(world):
    for depot in world.nodes():
        for count in depot.stock.values():
            if count < 0:
                return False
        for order in depot.shipped:
            if order not in depot.paid:
                return False
    return True


@way()
def method_of_node(world):
    for depot in world.nodes():
        depot.check_invariants()


@way()
def property_of_node(world):
    return all(depot.is_sound for depot in world.nodes())


@way()
def named_booleans(world):
    stock_ok = not oversold(world)
    orders_ok = not unpaid(world)
    return stock_ok and orders_ok


@way()
def conjunction_in_generator(world):
    return all(min(d.stock.values()) >= 0 and set(d.shipped) <= set(d.paid) for d in world.nodes())


@way()
def accumulated(world):
    ok = True
    ok &= not oversold(world)
    ok &= not unpaid(world)
    return ok


@way()
def pattern_matching(world):
    match oversold(world), unpaid(world):
        case [item, *_], _:
            return f"{item} is oversold"
        case _, [order, *_]:
            return f"{order} left without payment"
    return True


@way()
def pytest_fail(world):
    if items := oversold(world):
        pytest.fail("oversold " + " and ".join(items))
    if orders := unpaid(world):
        pytest.fail("unpaid " + " and ".join(orders))


@way()
def unittest_methods(world):
    case = unittest.TestCase()
    case.assertEqual(oversold(world), [])  # noqa: PT009
    case.assertEqual(unpaid(world), [])  # noqa: PT009
    return True


def violations(world):
    for item in oversold(world):
        yield f"{item}: below zero"
    for order in unpaid(world):
        yield f"{order}: no payment"


@way()
def first_of_generator(world):
    return next(violations(world), True)


def validate(world):
    for item in oversold(world):
        raise ValueError("stock of %s is negative" % item)  # noqa: UP031
    for order in unpaid(world):
        raise ValueError("%s has not been paid" % order)  # noqa: UP031


@way()
def caught_exception(world):
    try:
        validate(world)
    except ValueError as error:
        return str(error)
    return True


@way()
def dict_of_results(world):
    results = {"stock": not oversold(world), "payment": not unpaid(world)}
    failed = [name for name, ok in results.items() if not ok]
    return not failed or f"failed: {', '.join(failed)}"


@way()
def rows_of_checks(world):
    for found, label in [(oversold(world), "negative stock"), (unpaid(world), "free shipment")]:
        assert not found, f"{label}: {found[0]}"


class Audit:
    def __init__(self):
        self.errors = []

    def expect_none(self, found, rule):
        self.errors.extend(f"[{rule}] {thing}" for thing in found)


@way()
def soft_assertions(world):
    audit = Audit()
    audit.expect_none(oversold(world), "INV-1")
    audit.expect_none(unpaid(world), "INV-2")
    return "\n".join(audit.errors) or True


class StockRule:
    def holds(self, world):
        return not oversold(world)


class PaymentRule:
    def holds(self, world):
        return not unpaid(world)


@way()
def rule_objects(world):
    for rule in StockRule(), PaymentRule():
        if not rule.holds(world):
            return f"{type(rule).__name__} is violated"
    return True


class Code(enum.Enum):
    OVERSOLD = 1
    UNPAID = 2


@dataclass
class Violation:
    code: Code
    subject: str


@way()
def records_with_codes(world):
    found = [Violation(Code.OVERSOLD, item) for item in oversold(world)]
    found += [Violation(Code.UNPAID, order) for order in unpaid(world)]
    assert found == []


def verdict_and_reason(world):
    if oversold(world):
        return False, f"sold too much {oversold(world)[0]}"
    if unpaid(world):
        return False, f"gave away {unpaid(world)[0]}"
    return True, ""


@way()
def pair_from_helper(world):
    ok, why = verdict_and_reason(world)
    assert ok, why


def only_when_closed(function):
    @functools.wraps(function)
    def guarded(world):
        return world["d"].is_open or function(world)

    return guarded


@way()
@only_when_closed
def under_a_decorator(world):
    if oversold(world):
        return False
    return len(unpaid(world)) == 0


@way()
def plurals(world):
    if items := oversold(world):
        return f"{len(items)} {'item is' if len(items) == 1 else 'items are'} oversold"
    orders = unpaid(world)
    return not orders or f"{len(orders)} unpaid order{'s' if len(orders) > 1 else ''}"


@way()
def printed_report(world):
    report = io.StringIO()
    for item in oversold(world):
        print("negative stock of", item, file=report)
    for order in unpaid(world):
        print("missing payment for", order, file=report)
    return report.getvalue() or True


@way()
def long_texts(world):
    if oversold(world):
        return textwrap.dedent(f"""
            The books do not balance.
            Oversold: {oversold(world)}""")
    if unpaid(world):
        return textwrap.dedent(f"""
            The books do not balance.
            Unpaid: {unpaid(world)}""")
    return True


def failure(**details):
    return json.dumps(details)


@way()
def structured_message(world):
    if oversold(world):
        return failure(items=oversold(world))
    if unpaid(world):
        return failure(orders=unpaid(world))
    return True


@way()
def one_guard(world):
    if oversold(world) or unpaid(world):
        return f"bad state: {world['d'].stock}, {world['d'].shipped}"
    return True


@way()
def local_function(world):
    def require(condition):
        if not condition:
            raise AssertionError(f"in {world['d'].stock}")

    require(not oversold(world))
    require(not unpaid(world))
    return True


@way(quiescent)
def at_the_end(world):
    assert all(count >= 0 for count in world["d"].stock.values()), "inconsistent"
    assert all(order in world["d"].paid for order in world["d"].shipped), "inconsistent"


@way(step_always)
def of_a_step(before, after):
    problem = None
    if oversold(after):
        problem = f"closed while short of {oversold(after)[0]}"
    elif unpaid(after):
        problem = f"closed while owed for {unpaid(after)[0]}"
    return problem or True


@way(monitor)
class MonitorWithMessages:
    steps = 0

    def __call__(self, world, name):
        self.steps += 1
        if oversold(world):
            return f"step {self.steps}: {name} ran out of {oversold(world)[0]}"
        return not unpaid(world) or f"step {self.steps}: {name} shipped {unpaid(world)[0]}"


@way(monitor)
class MonitorWithHistory:
    def __init__(self):
        self.seen = set()

    def __call__(self, world, name):
        new = set(world["d"].shipped) - self.seen
        self.seen |= new
        if oversold(world):
            return False
        return new <= set(world["d"].paid)


@way(eventually)
def goal_with_messages(world):
    if oversold(world):
        return f"{oversold(world)[0]} is never restocked"
    return not unpaid(world) or f"{unpaid(world)[0]} is never paid"


@way(eventually)
def goal_without_messages(world):
    if oversold(world):
        return False
    return not unpaid(world)


def kinds_of(decorator, function, argument, values):
    props = (decorator(warehouse, **{argument: value})(function) for value in values)
    return {kind_of_verdict(check(prop, by=bfs())) for prop in props}


def main():
    merged = []
    split = []
    for decorator, function in WAYS:
        one = kinds_of(decorator, function, "stock", OVERSOLD)
        other = kinds_of(decorator, function, "shipped", UNPAID)
        if one & other:
            merged.append(function.__name__)
        if len(one) > 1 or len(other) > 1:
            split.append(function.__name__)
    print(f"{len(merged)} of {len(WAYS)} merge two bugs:", *merged)
    print(f"{len(split)} of {len(WAYS)} split one:", *split)


if __name__ == "__main__":
    main()
