"""Search strategies ("policies"): which runs of a scenario are explored, and in which order.

A policy is a value with the method `explore`. It may also declare `Capabilities`; nothing else asks
which kind of policy it is. To add one, write its file, export it from `happysim`, import it in
`front/policy_options.py`, and test it. State searches are in `search/`, simulations in `sim/`, and
proofs in `smt/`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, Protocol, TypeVar

from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict


class Policy(Protocol):
    """The interface of a search strategy, as passed to `by=`.

    Only `explore` is required. Optional attributes declare what else a strategy can do::

        class Mine:
            uses_tables = True  # Reports have coverage.
            can_pause = True  # A long search is set aside while other scenarios are checked.

    `happysim.spec.policy.Capabilities` lists them all. A subclass of a built-in strategy inherits
    its declarations.
    """

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """Check `properties` over `scenario` within `bounds`, and return the report.

        If `progress` is given, call it periodically with an object that has the attributes
        `worlds`, `steps` and `depth`.
        """


class Announcer(Protocol):
    """The optional method `found` of a `progress` callback, which gets each finding at once."""

    def __call__(self, prop: Property, verdict: Callable[[], Verdict], /) -> object:
        """Report that `prop` is violated or reached. `verdict` computes its verdict."""


def announcer_of(progress: object) -> Announcer | None:
    """Return the method of `progress` that receives findings at once, if it has one."""
    return getattr(progress, "found", None)


@dataclass(frozen=True)
class LivenessSearch:
    """How the built-in search checks `monitor` and `eventually` properties on behalf of a policy.

    Attributes:
        is_exhaustive: Whether to build the state graph and look for fair cycles in it.
        runs: A random strategy such as `uniform()`. Its runs are the whole search, or alternate
            with an exhaustive one.
        limitations: Options of the policy that this search ignores. Each completes the note
            "PROPERTY was searched ...".
        monitors: A `guided()` strategy. It takes the place of `runs` for a monitor without
            `is_hot` and without fairness rules, or joins them in an exhaustive search.
        planned: A random strategy whose runs must each be followed by a recovery. They are made if
            an exhaustive search under `eventual_synchrony()` has decided nothing.

    Raises:
        ValueError: If the search is neither exhaustive nor has `runs`.
    """

    is_exhaustive: bool = True
    runs: Any = None
    limitations: tuple[str, ...] = ()
    monitors: Any = None
    planned: Any = None

    def __post_init__(self) -> None:
        if not self.is_exhaustive and self.runs is None:
            raise ValueError("LivenessSearch(is_exhaustive=False) needs runs=, such as uniform()")


@dataclass(frozen=True)
class Capabilities:
    """The capabilities that a policy may declare, each by an attribute of the same name.

    Attributes:
        uses_tables: It takes its steps in the worlds of the scenario, in this process. Coverage,
            and which handlers ran, are then read from their cache of steps.
        can_pause: It stops after `bounds.seconds` with `Report.stopped == "seconds"`, and may be
            started again. `happysim check` and pytest then give other scenarios a turn.
        seconds_max: Its own wall-clock limit, which lowers `bounds.seconds`.
        confirms_schedules: It has replayed its counterexamples on the real programs, so they need
            not be replayed again.
        is_sampling: It makes a limited number of random runs, and then reports `stopped == "runs"`.
            A program's large random draws are then sampled by runs too, and a replay whose trace no
            longer fails tries this policy before the portfolio.
        samples_draws: Its own runs sample those draws, so no further runs follow them.
        is_depth_first: It is exhaustive and reaches deep states early, so such a replay tries it
            instead of the portfolio.
        has_all_searches: Under a `Timing`, it both looks for a proof and makes runs.
        has_schedule: It only follows its `schedule`, from its `start` and at its `times`.
        liveness_search: How `monitor` and `eventually` properties are checked. If it is set,
            `explore` is not given these properties.
        judges_runs: If False, and there is no `liveness_search`, these properties are rejected.
        checks_vacuity: It detects vacuous passes itself, so it is given no hidden properties that
            look for witnesses.
        sample_beyond_bound: If it is set, the policy makes its own runs beyond `within`. It is a
            method that returns a policy for only those runs, which the jobs of a long check use.
        is_simulated: Its runs are simulations, in virtual time. The attributes below count only if
            they are.
        faults: The faults that it injects in each run, each made by `at` or `randomly`.
        drawn_faults: The faults from which it draws others for each run; None if it draws none.
        has_fixed_runs: Its runs may have user-defined faults that a trace does not record, so a
            replay repeats those runs.
        for_replay: A method that takes a limit on runs, or None. It returns a policy that stops at
            the first violation and needs no executor.
        in_one_process: A method that returns a policy which starts no worker processes.
    """

    uses_tables: bool = False
    can_pause: bool = False
    seconds_max: float | None = None
    confirms_schedules: bool = False
    is_sampling: bool = False
    samples_draws: bool = field(default=False, kw_only=True)
    is_depth_first: bool = False
    has_all_searches: bool = False
    has_schedule: bool = False
    liveness_search: LivenessSearch | None = None
    judges_runs: bool = True
    checks_vacuity: bool = field(default=False, kw_only=True)
    sample_beyond_bound: Callable[[], Policy] | None = field(default=None, kw_only=True)
    is_simulated: bool = False
    faults: Sequence[Any] = ()
    drawn_faults: Sequence[Any] | None = None
    has_fixed_runs: bool = False
    for_replay: Callable[[int | None], Policy] | None = None
    in_one_process: Callable[[], Policy] | None = None


_NAMES = tuple(each.name for each in fields(Capabilities))
_SEARCH_NAMES = _NAMES[: _NAMES.index("is_simulated")]


def capabilities(policy: object) -> Capabilities:
    """Return what `policy` declares, with the defaults for the rest.

    Only `judges_runs` may come from a `__getattr__`. A wrapper that forwards attributes would
    otherwise be bypassed by the methods and the liveness search of the policy that it wraps.
    """
    present = _names_on(policy)

    def declared(name: str) -> Any:
        if name not in present:
            return None
        try:
            return type(policy).__getattribute__(policy, name)
        except AttributeError:
            if hasattr(type(policy), name):  # A property has raised it.
                raise
            return None

    is_simulated = bool(declared("is_simulated"))
    names = _NAMES if is_simulated else _SEARCH_NAMES
    found = {name: value for name in names if (value := declared(name)) is not None}
    found["is_simulated"] = is_simulated
    found["judges_runs"] = getattr(policy, "judges_runs", True)
    return Capabilities(**found)


def _names_on(policy: object) -> Container[str]:
    """Return the attributes that `policy` may have, because each `AttributeError` is costly."""
    names = set(getattr(policy, "__dict__", ()))
    for base in type(policy).__mro__[:-1]:
        names.update(vars(base))
    if "__getattribute__" in names:
        return _NAMES
    return names


_Maker = TypeVar("_Maker", bound=Callable[..., Policy])

# The functions that make policies, by the name that `--by` accepts.
POLICIES: dict[str, Callable[..., Policy]] = {}


def register_policy(make: _Maker) -> _Maker:
    """Register `make`, a function that returns a `Policy`, so that `--by` accepts its name."""
    POLICIES[make.__name__] = make
    return make
