"""The keywords that all suites for any implementation take, and their validation."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from math import inf
from typing import TypedDict

from happysim.content.wrong_names import likely_names
from happysim.errors import ScenarioError
from happysim.model.faults import Faults
from happysim.model.network import Delivery, causal, is_delivery, reject_causal
from happysim.model.timing import Timing
from happysim.suites.protocols.environment import Environment
from happysim.suites.suite import Effort

# The keywords of each suite for any implementation, beside those of `Options`.
OWN_KEYWORDS = {
    "replicated_log": (
        "committed request submit term leads log quorum compacted exactly_once stable"
    ),
    "consensus": "decided request submit",
    "leader_election": "leads term leader exclusive stable",
    "linearizable_store": "request submit results value no_effect unknown exactly_once keys",
    "fenced_lock": "token request submit results no_effect unknown expires lease",
}


class Options(TypedDict, total=False):
    """The keywords that all suites for any implementation take; see `replicated_log`."""

    nodes: int | None
    faults: Faults | None
    effort: Effort
    seed: int
    network: Delivery | None
    timeout: float
    timing: Timing | None
    timed: bool
    progress_under_cuts: bool
    allows: Sequence[str]


class Style(Enum):
    """The kind of the servers, with the keywords that decide how they can be checked.

    Connected objects count as nodes. Programs always run in virtual time.
    """

    NODES = "nodes"
    CAUSAL_NODES = "nodes with network=causal()"
    NODES_WITH_TIMING = "nodes with timing="
    TIMED_NODES = "nodes with timed=True"
    PROGRAMS = "programs"
    TIMED_PROGRAMS = "programs with timed=True"


def environment_of(suite: str, given: Options) -> Environment:
    """Return the environment for the options `given` to `suite`, or raise `ScenarioError`."""
    title, network = f"suites.{suite}", given.get("network")
    for name in sorted(given.keys() - Options.__annotations__.keys()):
        raise ScenarioError(f"{title}: there is no keyword {name}=; {_advice_on(suite, name)}")
    env = Environment(
        suite,
        given.get("nodes"),
        given.get("faults"),
        given.get("effort", "quick"),
        given.get("seed", 1),
        nodes_max=9,
        network=network,
        timing=given.get("timing"),
    )
    timeout = given.get("timeout", 1.0)
    if type(timeout) not in (int, float) or not 0 < timeout < inf:
        raise ScenarioError(f"{title}: timeout={timeout!r}; give seconds above 0")
    if network is not None and not is_delivery(network):
        raise ScenarioError(f"{title}: network={network!r:.60}; pass tcp() or ordered()")
    if network is not None and given.get("timed"):
        reject_causal(network, f"{title}: timed=True", "pass ordered()")
    if network is not None and env.timing:
        reject_causal(network, f"{title}: timing=", "pass ordered()")
    return env


def _advice_on(suite: str, keyword: str) -> str:
    """Return what to do instead of passing the unknown `keyword` to `suite`."""
    if owners := [other for other, keywords in OWN_KEYWORDS.items() if keyword in keywords.split()]:
        return f"remove it, because it is only for {' and '.join(owners)}"
    advice = (
        "give options of your servers in the factory, as in "
        "`lambda name, peers: Server(name, peers, ...)`"
    )
    close = likely_names(keyword, [*Options.__annotations__, *OWN_KEYWORDS.get(suite, "").split()])
    return f"did you mean {close[0]}=? If not, {advice}" if close else advice


def style_of(suite: str, given: Options, has_programs: bool) -> Style:
    """Return the style for the options `given` to `suite`, or raise `ScenarioError`."""
    network = given.get("network")
    if has_programs:
        if network is not None:
            reject_causal(network, f"suites.{suite}: a program", "pass ordered()")
        return Style.TIMED_PROGRAMS if given.get("timed") else Style.PROGRAMS
    if given.get("timing"):
        return Style.NODES_WITH_TIMING
    if given.get("timed"):
        return Style.TIMED_NODES
    return Style.CAUSAL_NODES if network is causal() else Style.NODES
