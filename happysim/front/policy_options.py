"""Search options of the command line and of pytest. Each changes one field of a policy."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import cache
from inspect import Parameter
from math import inf
from typing import Any, get_args

from happysim._lazy import imported
from happysim.front.options import UsageError, count, positive
from happysim.runner.worker_searches import Search
from happysim.sandbox.annotations import signature
from happysim.search.check import group_by_scenario
from happysim.search.exhaustive.search import Memory
from happysim.search.stages.option_notes import ignored_options
from happysim.search.strategies.bfs import bfs  # noqa: F401 - a policy registers itself; so do those below
from happysim.search.strategies.delays import delays  # noqa: F401
from happysim.search.strategies.dfs import dfs  # noqa: F401
from happysim.search.strategies.guided import guided  # noqa: F401
from happysim.search.strategies.pct import pct  # noqa: F401
from happysim.search.strategies.portfolio import Portfolio, portfolio  # noqa: F401
from happysim.search.strategies.state_sets import StateSets, state_sets  # noqa: F401
from happysim.search.strategies.uniform import uniform  # noqa: F401
from happysim.spec.budget import SECONDS, default_seconds
from happysim.spec.policy import POLICIES, Policy, capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario

# Options that are parameters of policies. Each applies to the policies that have a parameter of
# that name, so a new policy needs an entry here only for a new parameter.
_PARAMETERS: dict[str, dict[str, Any]] = {
    "seed": {
        "type": int,
        "metavar": "N",
        "help": "seed of the random runs (default: the scenario's, or 1)",
    },
    "runs": {"type": count, "metavar": "N", "help": "number of random or simulated runs"},
    "steps": {"type": count, "metavar": "N", "help": "step limit of a random run (default: 100)"},
    "depth": {
        "type": count,
        "metavar": "N",
        "help": "bug depth: how many orderings or delayed messages a bug may need (default: 3)",
    },
    "until": {"type": positive, "metavar": "S", "help": "simulated duration of a run, in seconds"},
    "calm": {
        "type": positive,
        "metavar": "S",
        "help": "fault-free recovery period after a run, in simulated seconds, within which "
        "eventually properties must become true",
    },
    "workers": {
        "type": count,
        "metavar": "N",
        "help": "number of worker processes (default: one per CPU)",
    },
    "executor": {
        "metavar": "dask:ADDRESS",
        "help": "run on the Dask cluster whose scheduler is at ADDRESS",
    },
    "memory": {
        "choices": get_args(Memory),
        "help": "how visited states are stored; fingerprints need less memory, but a hash "
        "collision can hide a state (default: exact)",
    },
    "reduce": {
        "action": "store_const",
        "const": True,
        "help": "merge states that differ only in messages that can no longer have an effect",
    },
    "disk": {"metavar": "FOLDER", "help": "spill visited states to FOLDER if memory runs short"},
    "checkpoint": {"metavar": "FILE", "help": "write checkpoints to FILE, which must be new"},
    "every": {
        "type": positive,
        "metavar": "S",
        "help": "seconds between checkpoints (default: 600)",
    },
    "resume": {"metavar": "FILE", "help": "resume the search from the checkpoint in FILE"},
}


# The options that only an exhaustive search has. They turn the default policy into a plain `bfs`.
_OF_BFS = frozenset({"executor", "memory", "reduce", "disk", "checkpoint", "every", "resume"})
# Groups of policies whose parameters mean the same, so that their values carry over if --by
# switches within a group.
_FAMILIES = ({"simulated", "swarm"}, {"uniform", "pct", "delays"}, {"portfolio", "bfs", "dfs"})
# This fits every policy, because one without the parameter runs in one process anyway.
_ONE_WORKER = "workers", 1
# By option: the fields of a declared policy that would defeat it, and values that do not.
_DISPLACES: dict[str, dict[str, Any]] = {
    "executor": {"workers": None},
    "workers": {"executor": None},
    "runs": {"steps_max": inf, "is_sample": False},
}


def load_policies() -> None:
    """Register the policies that are slow to import, and that most scenarios do not use."""
    for module in ("sim.simulated_strategy", "sim.swarm", "smt.prove", "smt.induction"):
        imported(f"happysim.{module}")


def add_budget(add: Callable[..., object]) -> None:
    """Add the option for the default budget, by the method `add` of a parser or of a group."""
    add(
        "--budget",
        type=_budget,
        metavar="S",
        help="give each search without a strategy or limits of its own S units of work, after "
        "which it passes as sampled; a unit takes one to three CPU seconds, and none lifts the "
        "budget "
        f"(default: {SECONDS:g}, or a fifth of that without the Rust kernel)",
    )


def _budget(text: str) -> float:
    if text.lower() == "none":
        return inf
    try:
        return positive(text)
    except argparse.ArgumentTypeError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a budget; give a number above 0, such as 60, or none"
        ) from None


def add_search(command: argparse.ArgumentParser) -> None:
    """Add the options that select the search strategy and its bounds.

    Their help names only the policies that are registered; see `load_policies`.
    """
    text = f"one of {', '.join(sorted(POLICIES))} (default: the scenario's, or portfolio)"
    add = command.add_argument_group("search strategy").add_argument
    add("--by", metavar="STRATEGY", help=text)
    for name, how in _PARAMETERS.items():
        add(f"--{name}", **{**how, "help": f"{how['help']}; for {_fitting(name)}"})
    add = command.add_argument_group("limits that replace the default budget").add_argument
    add("--max-depth", type=count, metavar="N", help="depth bound; the initial state has depth 1")
    add(
        "--max-worlds",
        "--max-states",
        type=count,
        metavar="N",
        help="stop after N distinct states; undecided properties are Unknown",
    )
    add(
        "--seconds",
        type=positive,
        metavar="S",
        help="wall-clock time limit for each scenario, and for shrinking each counterexample; "
        "undecided properties are Unknown",
    )
    command.add_argument_group("memory").add_argument(
        "--memory-mib",
        type=positive,
        metavar="M",
        help="memory limit of this process, in MiB; undecided properties are Unknown",
    )


def limits_of(options: argparse.Namespace) -> dict[str, Any]:
    """Return the keywords of `explore` that bound a search."""
    names = ("max_depth", "max_worlds", "seconds", "memory_mib")
    return {name: getattr(options, name) for name in names}


def words_of(options: argparse.Namespace) -> list[str]:
    """Return those of the search `options` that decide which runs are made, as arguments."""
    names = "by", "seed", "runs", "steps", "depth", "until", "calm", "max_depth", "max_worlds"
    given = {name: value for name in names if (value := getattr(options, name)) is not None}
    return [word for name, e in given.items() for word in (f"--{name.replace('_', '-')}", str(e))]


@dataclass(frozen=True)
class PolicyOptions:
    """The search options of a command: the strategy named by `--by`, and its `given` parameters.

    Those `of_jobs` apply to the jobs of a long check, even if no strategy takes them.
    `budget` is the size of the default budget in seconds, if it was given. Infinity lifts it.
    """

    by: str | None
    given: Mapping[str, Any]
    of_jobs: tuple[str, ...] = ()
    budget: float | None = None

    @classmethod
    def of(cls, options: argparse.Namespace) -> PolicyOptions:
        """Read the options, after the files that may register policies were imported.

        Raises `UsageError` for options that do not go together.
        """
        by, values = options.by, vars(options)
        given = {name: values[name] for name in _PARAMETERS if values[name] is not None}
        if by is not None and by not in POLICIES:
            load_policies()
        if by is not None and by not in POLICIES:
            raise UsageError(
                f"--by {by}: no such policy; choose from {', '.join(sorted(POLICIES))}"
            )
        of_jobs = (
            ("seed", "workers", "executor") if values.get("duration") or values.get("job") else ()
        )
        for name, value in given.items():
            if by is None or (name, value) == _ONE_WORKER or name in of_jobs:
                continue
            if name not in (taken := _taken_by(POLICIES[by])):
                load_policies()
                own = ", ".join(f"--{each}" for each in taken) or "none of these"
                raise UsageError(f"--{name} needs --by {_fitting(name)}; --by {by} takes {own}")
        if "every" in given and not given.keys() & {"checkpoint", "resume"}:
            raise UsageError("--every needs --checkpoint FILE or --resume FILE")
        if by == "guided" and options.seconds:
            given.setdefault("runs", None)  # The time is the budget, whatever a scenario declares.
        return cls(by, given, of_jobs, values.get("budget"))

    @property
    def default_budget(self) -> float | None:
        """The `Search.budget` that these options give."""
        if self.by is not None or self.budget == inf:
            return None
        return default_seconds() if self.budget is None else self.budget

    def smaller_budget_note(self, flag: str) -> str:
        """Say that the default budget is smaller than usual, or return "". `flag` gives another."""
        if self.budget is not None or default_seconds() == SECONDS:
            return ""
        return (
            f"without the native kernel, the default budget is {default_seconds():g}; "
            f"{flag} {SECONDS:g} searches as far as with it"
        )

    def applied(self, own: Policy | None) -> Policy | None:
        """Return the policy `own` of a scenario with these options applied.

        If nothing changes, that is `own` itself. An option for which the policy has no parameter is
        ignored.
        """
        name = self._name_for(own)
        if name not in POLICIES:
            changes = self._displaced(own) | {key: self.given[key] for key in self._taken(own)}
            return replace(own, **changes) if changes else own  # type: ignore[type-var]
        make = POLICIES[name]
        given = {key: value for key, value in self.given.items() if key in _taken_by(make)}
        if not given and name == _name_of(own):
            return own
        is_related = _is_sample(own) or any({name, _name_of(own)} <= each for each in _FAMILIES)
        if name == _name_of(own) and own is not None:
            kept = _arguments(own)
        else:
            kept = {"seed": 1, **(_arguments(own, unless_default=True) if is_related else {})}
        parameters = signature(make).parameters
        kept |= (displaced := self._displaced(own))
        made: Any = make(**{**{key: kept[key] for key in kept if key in parameters}, **given})
        if own is not None and name == _name_of(own) and make.__module__.startswith("happysim."):
            # A suite also sets fields that are not parameters.
            others = {each.name for each in fields(made)}.difference(parameters)
            made = replace(made, **{key: displaced.get(key, getattr(own, key)) for key in others})
        return own if made == own and not given.keys() & {"workers", "executor", "runs"} else made

    def _displaced(self, own: Policy | None) -> dict[str, Any]:
        """Return the changes to the policy `own` without which a given option would not apply."""
        changes = (each for name in self._taken(own) for each in _DISPLACES.get(name, {}).items())
        return {name: value for name, value in changes if hasattr(own, name)}

    def for_default(self, own: Policy | None) -> Policy | None:
        """Return a scenario's policy `own` with these options applied; `--by` is only a default.

        If the scenario declares another policy than `--by` names, `own` is returned unchanged.
        """
        return own if "by" in self.unused(own) else self.applied(own)

    @property
    def flags(self) -> list[str]:
        """The given options that can change a result or its cost."""
        given = (
            name for name, e in self.given.items() if e is not None and (name, e) != _ONE_WORKER
        )
        return [name for name in given if name not in self.of_jobs]

    def unused(self, own: Policy | None) -> list[str]:
        """Return the options that `for_default` does not apply to the policy `own`."""
        if own is not None and not _is_sample(own) and self.by not in (None, _name_of(own)):
            return ["by", *self.flags]
        return [name for name in self.flags if name not in ("seed", *self._taken(own))]

    def noted(self, report: Report, search: Search, unused: Sequence[str] = ()) -> Report:
        """Return the `report` of `search` with notes on its ignored and `unused` options."""
        if self.budget not in (None, inf) and not search.has_budget:
            unused = [*unused, "budget"]
        bounds = Bounds(by=search.policy or Portfolio())
        return report.with_notes(ignored_options(report, bounds, self.flags, unused))

    def check_used(self, declared: Sequence[Policy | None]) -> None:
        """Raise `UsageError` for an option that changes the policy of none of the scenarios."""
        taken = {name for own in declared for name in self._taken(own)}
        # A seed is harmless: an exhaustive search has the same result for all of them.
        if not declared:
            return
        for name in self.flags:
            if name not in taken and name != "seed":
                load_policies()
                names = " or ".join(sorted({_name_of(own) for own in declared}))
                raise UsageError(
                    f"--{name} needs --by {_fitting(name)}, but the policy here is {names}; "
                    "add --by, or remove the option"
                )

    def _name_for(self, own: Policy | None) -> str:
        """Return the name of the policy to use for a scenario that declares the policy `own`."""
        name = _name_of(own)
        if self.by is None and "runs" in self.given and _is_sample(own):
            return "guided"
        if self.by is None and name in ("portfolio", "dfs"):
            lacking = (self.given.keys() & _OF_BFS).difference(_taken_by(POLICIES[name]))
            return "bfs" if lacking else name
        return self.by or name

    def _taken(self, own: Policy | None) -> list[str]:
        """Return the given options that apply to a scenario that declares `own`."""
        if (name := self._name_for(own)) in POLICIES:
            names = _taken_by(POLICIES[name])
        else:
            names = [each.name for each in fields(own)] if is_dataclass(own) else []
        return [each for each in self.given if each in names]


def group_by_policy(
    properties: Sequence[Property], policy_for: Callable[[Policy | None], Policy | None]
) -> list[tuple[Scenario, list[Property], Policy | None]]:
    """Group properties into searches. `policy_for` maps a scenario's policy to the one to use."""
    by_declared: dict[int, list[Property]] = {}
    for prop in properties:
        by_declared.setdefault(id(prop.scenario.bounds.by), []).append(prop)
    groups = []
    for alike in by_declared.values():
        policy = policy_for(alike[0].scenario.bounds.by)
        groups += [(*group, policy) for group in group_by_scenario(alike, policy)]
    place = {prop: at for at, prop in enumerate(properties)}
    return sorted(groups, key=lambda group: place[group[1][0]])


def loses_faults(own: Policy | None, instead: Policy | None) -> bool:
    """Return whether the policy `own` injects faults that the policy `instead` cannot."""
    before, after = capabilities(own), capabilities(instead)
    if before.drawn_faults is not None and after.drawn_faults is None:
        return True
    return bool(before.faults) and not after.is_simulated


def differs(policy: Policy, own: Policy | None, is_long: bool) -> bool:
    """Return whether `policy` differs from a scenario's `own` in a way that is worth a line.

    Workers change no result, and a check that `is_long` prints its seed once.
    """
    own = own or Portfolio()
    if type(policy) is not type(own) or not is_dataclass(policy):
        return policy is not own
    ignored = {"workers", "seed"} if is_long else {"workers"}
    names = {each.name for each in fields(policy)} - ignored
    return any(getattr(policy, name) != getattr(own, name) for name in names)


def policy_text(policy: Policy) -> str:
    """Return the call that makes `policy`, without defaults other than the seed of random runs."""
    if _name_of(policy) not in POLICIES:
        return repr(policy)
    arguments = _arguments(policy, unless_default=True).items()
    texts = [f"{name}={_argument_text(value)}" for name, value in arguments]
    for name, parameter in signature(POLICIES[_name_of(policy)]).parameters.items():
        if parameter.kind is Parameter.VAR_POSITIONAL:
            texts[:0] = [getattr(e, "__name__", repr(e)) for e in getattr(policy, name, ())]
    return f"{_name_of(policy)}({', '.join(texts)})"


def _argument_text(value: object) -> str:
    if isinstance(value, tuple):
        return f"[{', '.join(map(_argument_text, value))}]"
    if is_dataclass(value):
        name = type(value).__name__
        shown = [each for each in fields(value) if getattr(value, each.name) != each.default]
        texts = [f"{each.name}={_argument_text(getattr(value, each.name))}" for each in shown]
        from happysim.sim.nemesis import At, Randomly  # noqa: PLC0415

        return f"{name.lower() if isinstance(value, At | Randomly) else name}({', '.join(texts)})"
    return repr(value)


def _is_sample(policy: Policy | None) -> bool:
    """Return whether `policy` is the default one, as a suite's search for stuck clusters."""
    return _name_of(policy) == "portfolio" and getattr(policy, "is_sample", False)


def _name_of(policy: Policy | None) -> str:
    """Return the name of the function that makes `policy`: that of its class, in lower case."""
    if isinstance(policy, StateSets):
        return "state_sets"
    return "portfolio" if policy is None else type(policy).__name__.lower()


def _arguments(policy: Any, unless_default: bool = False) -> dict[str, Any]:
    """Return the keywords that rebuild `policy`; with `unless_default`, only non-defaults."""
    if _name_of(policy) not in POLICIES:
        return {}
    make = POLICIES[_name_of(policy)]
    every = signature(make).parameters.items()
    parameters = {name: each for name, each in every if each.kind is not Parameter.VAR_POSITIONAL}
    found = {name: getattr(policy, name) for name in parameters if hasattr(policy, name)}
    if not unless_default:
        return found
    required = {name for name, each in parameters.items() if each.default is each.empty}
    plain = make(**{name: found[name] for name in required if name in found})
    # The seed of random runs is what a reader needs to repeat them.
    kept = required | {"seed"} if capabilities(policy).is_sampling else required
    return {n: each for n, each in found.items() if n in kept or each != getattr(plain, n)}


def check_shared(options: argparse.Namespace, searches: int) -> None:
    """Raise `UsageError` for `--checkpoint` or `--resume` if `searches` is more than 1."""
    if searches > 1 and (options.checkpoint or options.resume):
        raise UsageError(
            f"a checkpoint holds one search, but these properties need {searches}; "
            "name one property: FILE::PROPERTY"
        )


@cache
def _taken_by(policy: Callable[..., Policy]) -> list[str]:
    """Return the options that `policy` accepts."""
    parameters = signature(policy).parameters
    return [name for name in _PARAMETERS if name in parameters]


def _fitting(name: str) -> str:
    """Return the names of the policies that accept the option `name`, as in "a, b or c"."""
    names = [policy for policy in sorted(POLICIES) if name in _taken_by(POLICIES[policy])]
    if len(names) <= 2:
        return " or ".join(names)
    return f"{', '.join(names[:-1])} or {names[-1]}"
