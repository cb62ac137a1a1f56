"""How to search, as the command line says it: --by a policy, with options that are of some only."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from functools import cache
from inspect import signature
from typing import Any, get_args

from happysim.front.options import UsageError, count, positive
from happysim.search.bfs import bfs  # noqa: F401 - a policy registers itself; so do those below
from happysim.search.delays import delays  # noqa: F401
from happysim.search.dfs import dfs  # noqa: F401
from happysim.search.exhaustive import Memory
from happysim.search.pct import pct  # noqa: F401
from happysim.search.portfolio import portfolio  # noqa: F401
from happysim.search.uniform import uniform  # noqa: F401
from happysim.sim.policy import simulated  # noqa: F401
from happysim.sim.swarm import swarm  # noqa: F401
from happysim.smt.prove import smt  # noqa: F401
from happysim.spec.policy import POLICIES, Policy

# Options that are parameters of policies. Each goes with the policies that have a parameter of its
# name, so a new policy needs a line here only for a parameter that none had before.
_PARAMETERS: dict[str, dict[str, Any]] = {
    "seed": {"type": int, "help": "of random runs (default 1)"},
    "runs": {"type": count, "help": "how many random runs"},
    "steps": {"type": count, "help": "of a random run (default 100)"},
    "depth": {"type": count, "help": "of the bugs that are looked for (default 3)"},
    "until": {"type": positive, "metavar": "S", "help": "seconds of a run in time"},
    "calm": {"type": positive, "metavar": "S", "help": "seconds to get things done"},
    "workers": {"type": count, "metavar": "N", "help": "processes for runs in time"},
    "executor": {"metavar": "dask:ADDRESS", "help": "the scheduler of a cluster to work on"},
    "memory": {"choices": get_args(Memory), "help": "what is kept of each world"},
    "reduce": {"action": "store_const", "const": True, "help": "leave dead messages out"},
    "disk": {"metavar": "FOLDER", "help": "for what memory does not hold"},
    "checkpoint": {"metavar": "FILE", "help": "to go on from"},
    "every": {"type": positive, "metavar": "S", "help": "seconds between checkpoints"},
    "resume": {"metavar": "FILE", "help": "go on from a checkpoint"},
}


def add_search(command: argparse.ArgumentParser) -> None:
    """The options that say how to search, and within which bounds."""
    command.add_argument("--by", choices=sorted(POLICIES), help="how to search")
    for name, how in _PARAMETERS.items():
        text = f"{how['help']}; --by {_fitting(name)}"
        command.add_argument(f"--{name}", **{**how, "help": text})
    command.add_argument("--max-depth", type=count, metavar="N", help="the first world is 1")
    command.add_argument("--max-worlds", type=count, metavar="N")
    command.add_argument("--seconds", type=positive, metavar="S", help="for each scenario")
    command.add_argument("--memory-mib", type=positive, metavar="M", help="of this process")


def search_of(options: argparse.Namespace) -> dict[str, Any]:
    """The keywords for `explore`. Raises `UsageError` for options that do not go together."""
    return {
        "by": _policy(options),
        "max_depth": options.max_depth,
        "max_worlds": options.max_worlds,
        "seconds": options.seconds,
        "memory_mib": options.memory_mib,
    }


def check_shared(options: argparse.Namespace, searches: int) -> None:
    """Raise `UsageError` for options that so many searches cannot share."""
    if searches > 1 and (options.checkpoint or options.resume):
        raise UsageError(
            f"a checkpoint is of one search, and these are {searches}; name one property: "
            "FILE::PROPERTY"
        )


@cache
def _taken_by(policy: Callable[..., Policy]) -> list[str]:
    """The options that go with a policy."""
    parameters = signature(policy).parameters
    return [name for name in _PARAMETERS if name in parameters]


def _fitting(name: str) -> str:
    """The policies that an option goes with, in words."""
    return " or ".join(policy for policy in sorted(POLICIES) if name in _taken_by(POLICIES[policy]))


def _policy(options: argparse.Namespace) -> Policy | None:
    given = {
        name: getattr(options, name) for name in _PARAMETERS if getattr(options, name) is not None
    }
    if options.by is None and not given:
        return None
    by = options.by or ("portfolio" if given.keys() == {"seed"} else "bfs")
    taken = _taken_by(POLICIES[by])
    for name in given:
        if name not in taken:
            if options.by is None:
                raise UsageError(f"--{name} goes with --by {_fitting(name)}; add it")
            own = ", ".join(f"--{each}" for each in taken) or "none of these"
            raise UsageError(f"--{name} goes with --by {_fitting(name)}; --by {by} takes {own}")
    if "every" in given and not given.keys() & {"checkpoint", "resume"}:
        raise UsageError("--every goes with --checkpoint FILE or --resume FILE")
    return POLICIES[by](**{**({"seed": 1} if "seed" in taken else {}), **given})
