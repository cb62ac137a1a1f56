"""`state_crdt` and `op_crdt`: the suites for a CRDT that is written as a plain class."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial, wraps
from typing import Any, Literal, ParamSpec

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.adoption.adopted import Saved
from happysim.sandbox.annotations import signature
from happysim.spec.property_decorators import always, step_always
from happysim.spec.suite import TAKES_ALLOWS
from happysim.spec.witness import WITNESSES, Witness
from happysim.suites.crdts import arguments, laws
from happysim.suites.crdts.arguments import Accessor, Rejects, Updates
from happysim.suites.crdts.data_type import DataType, Definition
from happysim.suites.crdts.probe import probed
from happysim.suites.crdts.replicas import DELIVERIES, can_update, few_operations, replicas_world
from happysim.suites.crdts.strategy import CrdtSearch
from happysim.suites.suite import Case, Check, Suite
from happysim.worlds.world import World

_P = ParamSpec("_P")
_Law = Callable[..., bool | str]
_CONSISTENCY = laws.strong_eventual_consistency, laws.converges


class _Default(int):
    """The default of an argument, which the sample may exceed."""


_THREE = _Default(3)


def _marking_defaults(entry: Callable[_P, CrdtSuite]) -> Callable[_P, CrdtSuite]:
    """Let `entry` see which bounds the user has left out, while its signature has plain numbers."""

    @wraps(entry)
    def marked(*arguments: _P.args, **keywords: _P.kwargs) -> CrdtSuite:
        _reject_unknown(entry, keywords)
        keywords.setdefault("replicas", _THREE)
        keywords.setdefault("operations", _THREE)
        return entry(*arguments, **keywords)

    return marked


def _reject_unknown(entry: Callable[..., CrdtSuite], keywords: Iterable[str]) -> None:
    """Raise `ScenarioError` if one of `keywords` is not a parameter of `entry`."""
    known = signature(entry).parameters
    for name in keywords:
        if name in known:
            continue
        if name not in ("network", "delivery", "faults"):
            advice = f"its arguments are {', '.join(known)}"
        elif "delivery" in known:
            advice = f"describe the network with delivery=: {', '.join(map(repr, DELIVERIES))}"
        else:
            advice = "it always lets states be delayed, reordered and duplicated"
        raise ScenarioError(f"{entry.__name__} takes no {name}=; {advice}")


class CrdtSuite(Suite):
    """The `Suite` of `state_crdt` or `op_crdt`, which can also generate reachable replicas."""

    def __init__(self, definition: Definition, checked: Sequence[_Law]) -> None:
        # Only a counterexample from the sample, and so its trace, has these arguments.
        def make(
            replicas: int = len(definition.ids),
            operations: int = definition.operations,
            repeats: int = definition.repeats,
        ) -> World:
            sized = replace(
                definition.with_replicas(replicas), operations=operations, repeats=repeats
            )
            return replicas_world(DataType(sized, probed(definition).conventions))

        name = f"{len(definition.ids)}_replicas_{definition.operations}_operations"
        self._definition = definition
        checks = {law.__name__: _check(law, definition) for law in checked}
        self._case = Case(name, make, checks, CrdtSearch(), within=few_operations)
        super().__init__(definition.title, [self._case])
        for member in self._members.values():
            TAKES_ALLOWS.put(member.scenario.function, False)

    def states(self, count: int | None = None) -> Any:
        """Return a Hypothesis strategy for reachable replicas, as instances of your class.

        Each example is a copy that the test may change. It has seen at most `operations` updates.

        Args:
            count: If given, draw a tuple of this many different replicas from one execution. Use
                that to merge or compare them, because replicas from separate draws may have used
                one identifier for different updates.

        Raises:
            ScenarioError: If `count` is not between 1 and the number of replicas.
        """
        from happysim.front.hypothesis_strategies import nodes_after_runs  # noqa: PLC0415

        size, operations = len(self._definition.ids), self._definition.operations
        if count is not None and (type(count) is not int or not 1 <= count <= size):
            raise ScenarioError(f"states({count!r}): give a count from 1 to the {size} replicas")

        def copies(replicas: Sequence[Any]) -> Any:
            made = tuple(Saved.of(each.crdt).copy() for each in replicas[: count or 1])
            return made[0] if count is None else made

        return nodes_after_runs(self._case.make, 2 * size * operations).map(copies)


@explained
@_marking_defaults
def state_crdt(  # noqa: PLR0913 - each is a keyword that a user sets alone
    kind: Callable[[Any], Any],
    *,
    updates: Updates,
    merge: Accessor = "merge",
    value: Accessor = "value",
    state: Accessor | None = None,
    replicas: int | Sequence[str | int] = 3,
    operations: int = 3,
    rejects: Rejects = (),
) -> CrdtSuite:
    """Return the suite for a state-based CRDT (a CvRDT).

    Any replica can make any update, and can merge any present or earlier state of another, any
    number of times. The search is exhaustive for `replicas` and `operations`. Random executions
    follow, with up to 60 updates and 5 replicas. The members are `commutative`, `associative`,
    `idempotent`, `inflationary`, `strong_eventual_consistency` and `converges`.

    Example::

        or_set = suites.state_crdt(MySet, updates=[lambda s: s.add("x"), lambda s: s.remove("x")])

    Updates and `merge` may change the replica, or return a new one; each call decides. An update
    that never changes a replica is a doubt. `merge`, `value` and `state`
    may be functions or the names of methods, and the last two also properties or attributes.

    Args:
        kind: The class, or a function, that creates a replica from its name.
        updates: A list of functions of a replica. Or one function of `(replica, choose)`, where
            `choose(options)` returns each of the options in turn.
        merge: Called as `merge(replica, other)`. If `state` is given and `merge` accepts its
            result, `other` is that. Otherwise it is a copy of the other replica.
        value: Returns what a reader sees. Replicas are compared by this, with `==`.
        state: Returns the replicated state, without the replica's name. If given, it is compared
            too, which finds differences that no reader sees yet.
        replicas: The number of replicas, which are named "a", "b" and so on, or their names. If
            you give it, no execution has more.
        operations: The most updates in one execution of the exhaustive search, over all replicas.
            The random executions have more.
        rejects: The class, or a tuple of classes, of the exceptions with which an update says that
            its precondition is false. Such a call is skipped.

    Raises:
        ScenarioError: If an argument is invalid. Errors that appear only when the functions are
            called are raised when the suite is checked.
    """
    definition = _definition(kind, updates, ("merge", merge), value, state, replicas, operations)
    definition = replace(definition, rejects=arguments.exception_classes("state_crdt", rejects))
    of_merge = laws.commutative, laws.associative, laws.idempotent, laws.inflationary
    return CrdtSuite(definition, [*of_merge, *_CONSISTENCY])


@explained
@_marking_defaults
def op_crdt(  # noqa: PLR0913 - each is a keyword that a user sets alone
    kind: Callable[[Any], Any],
    *,
    updates: Updates,
    apply: Accessor = "apply",
    value: Accessor = "value",
    state: Accessor | None = None,
    delivery: Literal["causal", "fifo", "any", "at_least_once"] = "causal",
    replicas: int | Sequence[str | int] = 3,
    operations: int = 3,
    apply_locally: bool = False,
    rejects: Rejects = (),
) -> CrdtSuite:
    """Return the suite for an operation-based CRDT (a CmRDT).

    Any replica can make any update, and the others apply its operation in every order that
    `delivery` allows. The search is that of `state_crdt`. The members are
    `concurrent_operations_commute`, `strong_eventual_consistency` and `converges`. With two
    replicas and causal or FIFO delivery the first is left out, because no replica ever has two
    operations to choose from.

    Example::

        text = suites.op_crdt(
            RGA, updates=lambda doc, choose: doc.insert(choose(range(len(doc) + 1)), "x")
        )

    Args:
        kind: The class, or a function, that creates a replica from its name.
        updates: As for `state_crdt`. An update changes its replica and returns the operation for
            the others. If it does not apply, it returns None and changes nothing.
        apply: Called as `apply(replica, operation)`. It may change the replica, or return a new
            one.
        value: As for `state_crdt`.
        state: As for `state_crdt`.
        delivery: "causal" order; "fifo", in the order of each sender; "any" order; or
            "at_least_once", in any order and with duplicates.
        replicas: As for `state_crdt`.
        operations: As for `state_crdt`.
        apply_locally: If True, an update only prepares its operation, and `apply` is then called on
            its own replica too.
        rejects: As for `state_crdt`.

    Raises:
        ScenarioError: As for `state_crdt`.
    """
    if delivery not in tuple(DELIVERIES):
        known = ", ".join(map(repr, DELIVERIES))
        raise ScenarioError(f"op_crdt: delivery={delivery!r}; choose from {known}")
    definition = _definition(kind, updates, ("apply", apply), value, state, replicas, operations)
    definition = replace(definition, rejects=arguments.exception_classes("op_crdt", rejects))
    checked = list(_CONSISTENCY)
    if len(definition.ids) > 2 or delivery not in ("causal", "fifo"):
        checked.insert(0, laws.concurrent_operations_commute)
    return CrdtSuite(replace(definition, apply_locally=apply_locally, delivery=delivery), checked)


def _definition(
    kind: Callable[[Any], Any],
    updates: Updates,
    receive: tuple[str, Accessor],
    value: Accessor,
    state: Accessor | None,
    replicas: int | Sequence[str | int],
    operations: int,
) -> Definition:
    is_state_based = receive[0] == "merge"
    where = "state_crdt" if is_state_based else "op_crdt"
    return Definition(
        arguments.constructor(where, kind),
        arguments.replica_ids(where, replicas),
        arguments.updates_of(where, updates),
        arguments.receiver(where, *receive),
        arguments.reader(where, "value", value),
        None if state is None else arguments.reader(where, "state", state),
        arguments.operation_count(where, 3 if operations is _THREE else operations),
        is_state_based,
        are_replicas_given=replicas is not _THREE,
        are_operations_given=operations is not _THREE,
    )


def _check(law: _Law, definition: Definition) -> Check:
    """Return the check of `law`, which reports each update that never changes a replica."""

    @wraps(law)
    def checked(*worlds: World) -> bool | str:
        return law(*worlds)

    advice = "it must change its replica"
    if definition.is_state_based:
        advice += " or return the new one"
    witnesses = tuple(
        Witness(partial(can_update, index), f"{each.label} never changed a replica; {advice}")
        for index, each in enumerate(definition.updates)
    )
    WITNESSES.put(checked, witnesses)
    state = step_always if law is laws.inflationary else always
    return lambda scenario: state(scenario)(checked)
