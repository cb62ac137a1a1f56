"""The classes of a protocol under test, each with the options that the caller has fixed."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from inspect import Parameter
from typing import Any, Generic, TypeVar

from happysim.content.wrong_names import likely_names
from happysim.errors import ScenarioError
from happysim.model.network import tcp
from happysim.sandbox.annotations import signature
from happysim.suites.protocols.environment import Environment

_T = TypeVar("_T")
# By the suite of a shipped protocol: the suite for other implementations of it.
_OF_EVERY_SUITE = ("nodes", "faults", "effort", "seed")
_FOR_ANY = {
    "raft": "replicated_log",
    "multi_paxos": "replicated_log",
    "flexible_paxos": "replicated_log",
    "paxos": "consensus",
    "election": "leader_election",
    "lock": "fenced_lock",
    "chain": "linearizable_store",
    "primary_backup": "linearizable_store",
}


class ClassUnderTest(Generic[_T]):
    """A class under test, which is a shipped class or a subclass, and its fixed options.

    An option is fixed if the caller gives it, or if the subclass changes its default. A suite
    varies the others. `env` has the suite's other arguments.
    """

    def __init__(
        self, env: Environment, shipped: type[_T], kind: object, options: Mapping[str, Any]
    ) -> None:
        if not (isinstance(kind, type) and issubclass(kind, shipped)):
            raise ScenarioError(
                f"suites.{env.suite}: {kind!r:.80} is not a subclass of {shipped.__name__}; pass "
                f"the class itself, and its options as keywords{for_any(env.suite)}"
            )
        self.env = env
        self.kind: type[_T] = kind
        self.defaults = _defaults(kind)
        changed = {
            name: self.defaults[name]
            for name, default in _defaults(shipped).items()
            if self.defaults.get(name, default) != default
        }
        self.known = _option_names(kind)
        self.given = {name: value for name, value in options.items() if name in self.known}
        self.fixed = changed | self.given

    def option(self, name: str, *preferred: Any) -> Any:
        """Return the user's value for option `name`, else the first `preferred`, or the default."""
        return self.values(name, *preferred, self.defaults[name])[0]

    def values(self, name: str, *preferred: Any) -> tuple[Any, ...]:
        """Return the values to try for option `name`: the user's if set, or else `preferred`."""
        return (self.fixed[name],) if name in self.fixed else preferred

    def make(self, *arguments: Any, **chosen: Any) -> _T:
        """Create an instance of the class under test. `chosen` options override the user's."""
        return self.kind(*arguments, **(self.given | chosen))

    def sample(self, *arguments: Any, **chosen: Any) -> _T:
        """Like `make`, but raise `ScenarioError` if the class needs an option that is not given."""
        try:
            return self.make(*arguments, **chosen)
        except TypeError as error:
            raise ScenarioError(
                f"suites.{self.env.suite} cannot make a {self.kind.__name__}: {error}; pass its "
                "options by keyword"
            ) from error


def for_any(suite: str) -> str:
    """Return the end of an error, which names the counterpart of `suite` for any implementation."""
    other = _FOR_ANY.get(suite)
    return f"; to check an implementation of your own, use suites.{other}" if other else ""


def _option_names(kind: type) -> list[str]:
    """Return the keywords of the constructor of `kind`. Its `**options` stand for its fields."""
    parameters = signature(kind).parameters.values()
    names = [e.name for e in parameters if e.kind not in (e.VAR_POSITIONAL, e.VAR_KEYWORD)]
    if any(each.kind is each.VAR_KEYWORD for each in parameters):
        names += getattr(kind, "__dataclass_fields__", ())
    return names


def _defaults(kind: type) -> dict[str, Any]:
    """Return the constructor defaults of `kind`, except those from a `default_factory`."""
    return {
        name: each.default
        for name, each in signature(kind).parameters.items()
        if each.default is not Parameter.empty and repr(each.default) != "<factory>"
    }


def check_options(
    options: Mapping[str, Any], reserved: Collection[str], *roles: ClassUnderTest[Any]
) -> None:
    """Raise `ScenarioError` if one of the user's `options` is `reserved` or unknown.

    `roles` are the classes under test that may accept an option.
    """
    suite = roles[0].env.suite
    _reject_tcp(roles[0].env, options.get("network"))
    for name in options:
        if name == "timing":
            raise ScenarioError(
                f"suites.{suite} takes no timing=, because it chooses the times itself; omit it"
            )
        if name in reserved:
            raise ScenarioError(
                f"suites.{suite}: the suite sets {name}= itself; leave it out, or state the "
                "invariants over a scenario of your own"
            )
        if not any(name in role.given for role in roles):
            classes = " or ".join(role.kind.__name__ for role in roles)
            known = [e for role in roles for e in role.known]
            known = [option for option in dict.fromkeys(known) if option not in reserved]
            remedy = f"the options are {', '.join(known)}"
            if likely := likely_names(name, [*_OF_EVERY_SUITE, *known]):
                remedy = f"did you mean {likely[0]}=? If not, {remedy}"
            raise ScenarioError(f"suites.{suite}: {name}= is not an option of {classes}; {remedy}")


def _reject_tcp(env: Environment, network: object) -> None:
    """Raise `ScenarioError` if the user's `network` or faults ask for TCP connections."""
    if network is not tcp() and not (env.faults and env.faults.resets):
        return
    advice = "state the invariants over a scenario of your own"
    if env.suite in _FOR_ANY:
        advice = f"use suites.{_FOR_ANY[env.suite]}(..., network=tcp())"
    raise ScenarioError(
        f"suites.{env.suite} takes neither network=tcp() nor Faults(resets=...), because it "
        "chooses its networks, on which messages are late or lost too. Leave that out; or, if "
        f"your class depends on connections, {advice}"
    )


def server_and_coordinator(
    env: Environment,
    kind: object,
    other: object,
    shipped: tuple[type, type],
    options: Mapping[str, Any],
) -> tuple[ClassUnderTest[Any], ClassUnderTest[Any]]:
    """Return the (server, coordinator) classes under test, with the user's `options`.

    `shipped` has the built-in classes in that order. The user's `kind` may be a subclass of either,
    and `other` is the coordinator class if `kind` is a server class.
    """
    server, coordinator = shipped
    if isinstance(kind, type) and issubclass(kind, coordinator) and other is coordinator:
        kind, other = server, kind
    return ClassUnderTest(env, server, kind, options), ClassUnderTest(
        env, coordinator, other, options
    )
