"""The five suites for any implementation. Each specifies invariants, goals and clients."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from itertools import repeat
from math import inf
from typing import Any, Unpack

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants import agreement, logs_agree, single_leader_per_term
from happysim.invariants.accessors import Accessor, Accessors, check_accessor, shown
from happysim.invariants.grants import read_result
from happysim.invariants.quorums import Quorum, check_quorum, committed_on_quorum
from happysim.model.adoption.connection import Member
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node
from happysim.spec.evidence import Sometimes
from happysim.spec.property import Property
from happysim.spec.property_decorators import always, eventually
from happysim.spec.property_marks import IS_NEWS
from happysim.spec.scenario import Scenario
from happysim.suites.evidence import having, requiring_work
from happysim.suites.implementations import clients, long_runs, server_rules
from happysim.suites.implementations.client_rules import LockRules, StoreRules, witnessed
from happysim.suites.implementations.clients import Client, Responses, Workload
from happysim.suites.implementations.first_steps import Read, if_misspelled
from happysim.suites.implementations.founders import Founders
from happysim.suites.implementations.implementation import Implementation
from happysim.suites.implementations.long_runs import Load
from happysim.suites.implementations.openings.service import READERS, WRITERS, Service, on_call
from happysim.suites.implementations.options import Options
from happysim.suites.implementations.scenarios import suite_for
from happysim.suites.implementations.servers import Factory
from happysim.suites.implementations.subject import Specification
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.environment import check_count
from happysim.suites.suite import Check, Suite
from happysim.worlds.world import World


@explained
def replicated_log(  # noqa: PLR0913 - each is a keyword that a user sets alone
    factory: Factory,
    *,
    committed: Accessor,
    request: Callable[[str], Any] | None = None,
    submit: Member | None = None,
    term: Accessor | None = None,
    leads: Accessor | None = None,
    log: Accessor | None = None,
    quorum: Quorum | None = None,
    compacted: Accessor | None = None,
    exactly_once: bool | None = None,
    stable: bool | None = None,
    **options: Unpack[Options],
) -> Suite:
    """Return the suite for any replicated log: Raft, Multi-Paxos or Viewstamped Replication.

    Clients submit commands, which are strings such as "c1-2", to every server. Their responses do
    not matter. The members are `logs_agree`, `validity`, `no_duplicates`,
    `single_leader_per_term`, `leader_completeness`, `never_stuck`, `replicas_catch_up` and
    `leader_lasts`; `Suite.left_out` names those that lack an accessor. `quorum` adds
    `committed_on_quorum`.

    Example::

        mine = suites.replicated_log(
            Server,
            submit="submit",
            committed=lambda node: [e.command for e in node.impl.log[: node.impl.commit_index]],
        )

    All suites for any implementation take these `options`:

    - `nodes`: the number of servers, n1, n2, ... By default three, and five in some scenarios.
    - `faults`: the fault budgets. By default servers crash and lose unsynced writes, messages are
      lost, reordered and duplicated, and there are partitions and one-way cuts.
    - `network`: `tcp()` if the servers talk over TCP. Resets then replace lost and duplicated
      messages. `ordered()` gives FIFO links, which a crash may empty.
    - `timeout`: the seconds that a client waits for a response, by default 1. It also sets the pace
      of simulated faults, so it should be about as long as an election timeout.
    - `timing`: a `Timing`, if safety depends on time, as with leases, or a handler reads its clock.
      Every run then obeys it. The default for programs is `Timing()`.
    - `timed`: True only simulates, without bounds on latency. Prefer `timing`.
    - `progress_under_cuts`: True to require progress while up to two one-way cuts last.
    - `allows`: as for `World.of`, such as `["processes"]` if a server installs a signal handler.
    - `effort`: "quick", or "thorough" for 15 times as many runs.
    - `seed`: another seed gives other runs.

    Args:
        factory: A node class, or a function of `(name, peers)` that returns a node or a `program`.
        committed: The accessor for a server's committed commands: a sequence, or a mapping by index
            if the log has holes or is compacted. Give None for a no-op, and a tuple for a batch.
        request: Returns the message that asks a server to append a command.
        submit: Instead of `request`, for a class from `connect`: the name of the object's method
            that takes a command, or a function of the object and the command. For a program it may
            also be a function of the command alone, or a coroutine function. It runs in the server.
        term: The accessor for a server's term, ballot or view.
        leads: The accessor for whether it is the leader.
        log: The accessor for all its commands, in the form of `committed`. With `term` and `leads`
            it adds `leader_completeness`: a new leader must have every committed entry from the
            start, as in Raft.
        quorum: The servers whose `log` must have an entry once it is committed: "majority", their
            number, or a function of a set of names. The last two need `nodes`.
        compacted: With `quorum`, if `log` gives a mapping: the accessor for the last index that a
            server's snapshot covers, or None.
        exactly_once: True if no command is ever committed twice, even if the network duplicates its
            request. False if any may be. By default, `no_duplicates` rejects only a log that
            repeats every command in a run without faults.
        stable: As for `leader_election`. It needs `leads`.
        options: See above.

    Raises:
        ScenarioError: If an argument is invalid. An accessor that raises, or that gives a value of
            the wrong kind, is reported when the suite is checked. So is an exception in the
            constructor of a connected object.
    """
    tested = Implementation("replicated_log", factory, options)
    tested.serve(request, submit)
    read = tested.reader(committed=committed, term=term, leads=leads, log=log)
    _check_flags(tested, exactly_once=exactly_once, stable=stable)
    if stable and leads is None:
        raise ScenarioError(f"{tested.title}: stable=True needs leads=, which says who leads")
    commands = partial(server_rules.commands_in, read, "committed")
    is_leader = having(read, "leads")
    founders = tested.founders(is_leader) if leads else None

    def has_commit(world: World, node: Node) -> bool:
        return read.has("committed", node) and any(commands(node).values())

    lack = "no server ever led while an entry was committed"
    witness = server_rules.some_server("commits", lack, is_leader, has_commit)
    complete = _always(witnessed(witness, server_rules.leader_completeness(read)))
    commits = server_rules.some_server("commits", "nothing was ever committed", has_commit)
    safety: dict[str, Check | str] = {
        "logs_agree": partial(logs_agree, committed=commands),
        "validity": _always(witnessed(commits, server_rules.log_validity(read))),
        "single_leader_per_term": _single_leader(tested, founders, term, leads),
        "leader_completeness": _needs(term=term, leads=leads, log=log) or complete,
    }
    if quorum is not None:
        safety["committed_on_quorum"] = _on_quorum(tested, read, quorum, log, compacted)
    elif compacted is not None:
        raise ScenarioError(f'{tested.title}: compacted= needs quorum=, such as "majority"')
    if exactly_once:
        safety["no_duplicates"] = _always(witnessed(commits, server_rules.no_duplicates(read)))
    goals = server_rules.log_goals(read, committed)
    reads: list[Read] = [commands, *_reads(read, leads=leads, term=term, log=log)]

    def load(is_faulty: bool) -> Load:
        count = long_runs.COMMANDS[is_faulty]
        # A crash restarts the count of commits, and one commit may cover several bursts.
        unseen = server_rules.LATE_UNSEEN if is_faulty else count // 4
        late = server_rules.log_goals(read, committed, count + 1, unseen)
        return Load(long_runs.submitters(tested.env.size, is_faulty), is_up, safety, late, 12, 16)

    everyone = _at_every_server(clients.commands)
    is_up = partial(server_rules.has_commit, read)
    spec = Specification(safety, goals, *everyone, reads=reads, load=load, is_up=is_up)
    spec = replace(spec, has_leader=partial(server_rules.has_leader, read))
    has_written = _anywhere(partial(server_rules.has_committed_last, read))
    spec = replace(spec, service=Service(on_call(WRITERS, clients.commands), [], has_written))
    if exactly_once is None:
        not_all = _always(witnessed(commits, server_rules.not_all_duplicates(read)))
        signs = [server_rules.repeated_commands(read)]
        spec = replace(spec, steady={"no_duplicates": not_all}, signs=signs)
    if leads:
        spec = _with_leaders(spec, read, term)
        spec = _with_stability(tested, spec, read, stable)
    evidence = [*(founders.evidence if founders else ()), Sometimes("commits", has_commit)]
    return requiring_work(suite_for(tested, spec), evidence)


@explained
def consensus(
    factory: Factory,
    *,
    decided: Accessor,
    request: Callable[[str], Any] | None = None,
    submit: Member | None = None,
    **options: Unpack[Options],
) -> Suite:
    """Return the suite for any single-decree consensus, such as Paxos.

    Clients propose strings such as "c1-1" to every server, and keep doing so. The members are
    `agreement`, `validity` and `never_stuck`.

    Args:
        factory: As for `replicated_log`.
        decided: The accessor for the value that a server has decided, or None before that.
        request: Returns the message that asks a server to propose a value.
        submit: Instead of `request`, the method of a connected object that proposes a value.
        options: As for `replicated_log`.

    Raises:
        ScenarioError: As for `replicated_log`.
    """
    tested = Implementation("consensus", factory, options)
    tested.serve(request, submit)
    read = tested.reader(decided=decided)
    validity, never_stuck = server_rules.consensus_rules(read)
    decision = partial(server_rules.decision, read)
    agrees = partial(agreement, decided=decision)
    has_decided = having(read, "decided")
    validity = witnessed(
        server_rules.some_server("decisions", "no node ever decided", has_decided), validity
    )
    safety: dict[str, Check] = {"agreement": agrees, "validity": _always(validity)}
    goals = {"never_stuck": never_stuck}
    everyone = _at_every_server(clients.proposals)
    is_up = partial(server_rules.has_decision, read)
    writers = on_call(WRITERS, clients.proposals)
    service = Service(writers, [], lambda world, _, server: has_decided(world, world[server]))
    spec = Specification(safety, goals, *everyone, reads=[decision], is_up=is_up, service=service)
    return requiring_work(suite_for(tested, spec), [Sometimes("decisions", has_decided)])


@explained
def leader_election(
    factory: Factory,
    *,
    leads: Accessor,
    term: Accessor | None = None,
    leader: Accessor | None = None,
    exclusive: bool = False,
    stable: bool | None = None,
    **options: Unpack[Options],
) -> Suite:
    """Return the suite for any leader election. It has no clients.

    The members are `single_leader_per_term`, `single_leader`, `never_stuck`, `followers_agree` and
    `leader_lasts`.

    Args:
        factory: As for `replicated_log`.
        leads: The accessor for whether a server is the leader.
        term: The accessor for its term, epoch or view.
        leader: The accessor for the name of the server that it follows, or None.
        exclusive: True if two servers never lead at the same time, as with a lease. That adds
            `single_leader`, and usually needs `timing`.
        stable: True if one server must lead for good once faults stop. That adds `leader_lasts`. By
            default a hint says if leaders keep changing without faults, and with False none does.
        options: As for `replicated_log`.

    Raises:
        ScenarioError: As for `replicated_log`.
    """
    tested = Implementation("leader_election", factory, options)
    read = tested.reader(leads=leads, term=term, leader=leader)
    never_stuck, agree = server_rules.election_goals(read)
    is_leader = having(read, "leads")
    _check_flags(tested, stable=stable)
    founders = tested.founders(is_leader)
    safety = {"single_leader_per_term": _single_leader(tested, founders, term, leads)}
    if exclusive:
        witness = server_rules.some_server("elections", "no leader was ever elected", is_leader)

        def only_one(scenario: Scenario) -> Property:
            return always(scenario)(witnessed(witness, server_rules.single_leader(read)))

        safety["single_leader"] = founders.requiring_election(only_one, tested.is_benign)
    elif options.get("timing"):
        safety["single_leader"] = "exclusive=True"
    goals = {"never_stuck": never_stuck, "followers_agree": _needs(leader=leader) or agree}
    reads = _reads(read, leads=leads, term=term, leader=leader)
    spec = Specification(safety, goals, reads=reads, is_up=partial(server_rules.has_leader, read))
    spec = _with_leaders(spec, read, term)
    spec = _with_stability(tested, spec, read, stable)
    if stable and leader:
        spec = replace(spec, lasting={**spec.lasting, "followers_agree": agree})
    return requiring_work(suite_for(tested, spec), founders.evidence)


@explained
def linearizable_store(  # noqa: PLR0913 - each is a keyword that a user sets alone
    factory: Factory,
    *,
    request: Callable[[clients.ClientOperation], Any] | None = None,
    submit: Member | None = None,
    results: Accessor | None = None,
    value: Accessor | None = None,
    no_effect: Responses = (),
    unknown: Responses = (),
    exactly_once: bool = False,
    keys: int = 1,
    **options: Unpack[Options],
) -> Suite:
    """Return the suite for any linearizable register or key-value store.

    Clients read and write a key, which has the value None at first. After a timeout or a failure
    they try the next server. The members are `linearizable` and `never_stuck`.

    Args:
        factory: As for `replicated_log`.
        request: Returns the message for a `ClientOperation`. A server answers it by `Host.respond`.
        submit: Instead of `request`, the method of a connected object that takes a
            `ClientOperation`. If it returns False, the operation has had no effect. For a program
            it returns the response, and after False or an exception the outcome is unknown.
        results: With `submit` of a connected object, the accessor for a mapping from the `id` of
            each operation that the server has finished to its response.
        value: The accessor for the value in the response to a read; by default the response.
        no_effect: The responses which say that a request had no effect, and never will: a class,
            a tuple of classes, or a predicate. `Rejected` and `NotLeader` always count. The classes
            also match the exceptions of a remote method, or of a program's `submit`.
        unknown: Likewise those after which it may still take effect, as after a timeout.
        exactly_once: True if the servers detect duplicates by `client` and `serial`. Clients then
            repeat a failed operation, and the network may duplicate it. Otherwise they make a new
            one.
        keys: The number of keys in long runs: "x", "x2", ... Give 3 for a key-value store.
        options: As for `replicated_log`.

    Raises:
        ScenarioError: As for `replicated_log`.
    """
    tested = Implementation("linearizable_store", factory, options)
    _check_results(tested, submit, results)
    check_accessor(tested.title, "value", value)
    check_count(tested.name, "keys", keys, 1, None)
    interface = tested.serve(request, submit, results, no_effect, unknown)
    plans = ("write", "read") * 4, ("write", "read") * 4, ("read",) * 8
    everyone = _three(*(partial(clients.reads_and_writes, each, exactly_once) for each in plans))
    rules = StoreRules(interface, everyone, exactly_once, value)
    safety = _safety_of_store(rules)
    goals = {"never_stuck": rules.never_stuck}

    def load_of(writers: list[Client], faulty: float) -> Load:
        busy = replace(rules, clients=writers)
        checks = {"linearizable": busy.on_results(busy.witness, busy.linearizable)}
        goals = {"never_stuck": busy.all_finish}
        return Load(busy.clients, interface.has_success, checks, goals, faulty)

    def load(is_faulty: bool) -> Load:
        return load_of(long_runs.readers_and_writers(exactly_once, keys, is_faulty), 18)

    spec = Specification(safety, goals, *_racing(everyone, 3), load=load, is_up=rules.has_written)
    spec = replace(spec, only_in_long_runs=[f"keys={keys}"] if keys > 1 else [])
    spec = replace(spec, service=_service_of_store(rules))
    retries = load_of(long_runs.unanswered_writers(exactly_once), 20)
    suite = suite_for(tested, replace(spec, takes_duplicates=exactly_once, retries=retries))
    return requiring_work(suite, [Sometimes("successful calls", interface.has_success, 0)])


@explained
def fenced_lock(  # noqa: PLR0913 - each is a keyword that a user sets alone
    factory: Factory,
    *,
    token: Accessor,
    request: Callable[[clients.ClientOperation], Any] | None = None,
    submit: Member | None = None,
    results: Accessor | None = None,
    no_effect: Responses = (),
    unknown: Responses = (),
    expires: bool = True,
    lease: float | None = None,
    **options: Unpack[Options],
) -> Suite:
    """Return the suite for any lock service with fencing tokens.

    Clients acquire and release one lock in turn. After a timeout or a failure they repeat the
    operation at the next server. The members are `fencing_monotonic`, `mutual_exclusion` and
    `never_stuck`.

    Args:
        factory: As for `replicated_log`.
        token: The accessor for the token in the response to an acquire. If the lock is not granted,
            a function gives None, and a named field is None or missing.
        request: As for `linearizable_store`.
        submit: As for `linearizable_store`.
        results: As for `linearizable_store`.
        no_effect: As for `linearizable_store`.
        unknown: As for `linearizable_store`.
        expires: Pass False if only a release ends a hold. That adds `mutual_exclusion`.
            Otherwise some clients die, and the others must still get the lock.
        lease: The seconds after which a hold expires. That adds `mutual_exclusion` to the long
            runs: nobody else may get the lock in the first half of a lease, even after a crash.
        options: As for `replicated_log`.

    Raises:
        ScenarioError: As for `replicated_log`.
    """
    tested = Implementation("fenced_lock", factory, options)
    _check_results(tested, submit, results)
    check_accessor(tested.title, "token", token)
    if lease is not None and not (expires and type(lease) in (int, float) and 0 < lease < inf):
        raise ScenarioError(
            f"{tested.title}: lease={lease!r}; give seconds above 0, and only if the lock expires"
        )
    interface = tested.serve(request, submit, results, no_effect, unknown)

    def token_of(response: Any) -> Any:
        found = read_result(tested.title, "token", token, response)
        if isinstance(found, bool) or not isinstance(found, int | float | tuple | None):
            raise ScenarioError(
                f"{tested.title}: token= gave {shown(found)} for {shown(response)}; give a number "
                "or a tuple, or None if the lock was not granted"
            )
        return found

    everyone = _three(*[partial(clients.holds, token_of)] * 3)
    rules = LockRules(interface, everyone, True, token_of, token)
    safety: dict[str, Check | str] = {
        each.__name__: _always(witnessed(rules.witness, each))
        for each in (rules.fencing_monotonic, rules.mutual_exclusion)
    }
    if expires:
        del safety["mutual_exclusion"]
        safety |= {} if lease else {"mutual_exclusion": "expires=False"}

    def load_of(holders: list[Client], faulty: float) -> Load:
        busy = replace(rules, clients=holders)
        checks = {
            e: busy.on_results(busy.witness, getattr(busy, e))
            for e in safety
            if callable(safety[e])
        }
        if lease:
            # Only half, because a lease may be counted in ticks, which jitter.
            least = NS_PER_S * lease / 2 / (1 + tested.env.drift)
            checks["mutual_exclusion"] = busy.on_results(busy.witness, busy.keeps_leases, least)
        goals = {"never_stuck": busy.all_finish}
        return Load(busy.clients, interface.has_success, checks, goals, faulty)

    def load(is_faulty: bool) -> Load:
        idle = lease / tested.timeout if lease else 2
        return load_of(long_runs.holders(token_of, expires, idle, is_faulty), max(12, 6 * idle))

    goals = {"never_stuck": rules.never_stuck}
    spec = Specification(safety, goals, *_racing(everyone, 4), load=load, is_up=rules.is_granted)
    retries = load_of(long_runs.unanswered_holders(token_of), 24)._replace(runs=16)
    # Each lost grant may block the others for a whole lease.
    retries = retries._replace(goals={}) if expires else retries
    spec = replace(spec, takes_duplicates=False, retries=retries)
    spec = replace(spec, only_in_long_runs=["mutual_exclusion"] if lease else [])
    writers = on_call(WRITERS, partial(clients.holds, token_of))
    readers = on_call(READERS, partial(clients.holds, token_of))
    checks: Any = load_of([*writers, *readers], 0).safety
    service = Service(writers, readers, _anywhere(rules.must_release), rules.must_release, checks)
    spec = replace(spec, service=service)
    dying = replace(rules, clients=long_runs.dying(token_of, (lease or 0) / tested.timeout))
    outlasts = {"never_stuck": dying.outlasts_holders}
    deaths = Load(dying.clients, interface.has_success, {}, outlasts, 5)
    suite = suite_for(tested, replace(spec, deaths=deaths, lease=lease or 0.0) if expires else spec)
    return requiring_work(suite, [Sometimes("successful calls", interface.has_success, 0)])


def _needs(**accessors: Accessor | None) -> str:
    """Return the keywords of the `accessors` that are missing, as in "term= and leads="."""
    return " and ".join(f"{role}=" for role, given in accessors.items() if given is None)


def _reads(read: Accessors, **given: Accessor | None) -> list[Read]:
    """Return the `reads` for the `given` roles. Only `leads` is read before there is a leader."""
    reads = {role: partial(read.read, role) for role in given if given[role] is not None}
    return [each if role == "leads" else if_misspelled(each) for role, each in reads.items()]


def _always(invariant: Any) -> Check:
    return lambda scenario: always(scenario)(invariant)


def _on_quorum(
    tested: Implementation,
    read: Accessors,
    quorum: Quorum,
    log: Accessor | None,
    compacted: Accessor | None,
) -> Check:
    check_quorum(tested.title, quorum)
    check_accessor(tested.title, "compacted", compacted)
    if log is None:
        raise ScenarioError(f"{tested.title}: quorum= needs log=, all the commands of a server")
    if quorum != "majority" and tested.options.get("nodes") is None:
        raise ScenarioError(
            f"{tested.title}: this quorum= needs nodes=, or else the scenarios differ in size"
        )

    def all_commands(node: Any) -> Any:
        commands = server_rules.commands_in(read, "log", node)
        if isinstance(read.read("log", node), Mapping):
            return commands
        return list(commands.values())

    committed = partial(server_rules.commands_in, read, "committed")
    return partial(
        committed_on_quorum,
        committed=committed,
        log=all_commands,
        quorum=quorum,
        compacted=compacted,
    )


def _single_leader(
    tested: Implementation, founders: Founders | None, term: Accessor | None, leads: Accessor | None
) -> Check | str:
    if founders is None or term is None:
        return _needs(term=term, leads=leads)
    check = partial(single_leader_per_term, term=term, leads=leads, of=Node)
    return founders.requiring_election(check, tested.is_benign)


def _anywhere(has_written: Callable[[Any, Client], bool]) -> Callable[[Any, Client, str], bool]:
    """Return `Service.has_written` for a success that does not depend on the server."""
    return lambda world, client, server: has_written(world, client)


def _safety_of_store(rules: StoreRules) -> dict[str, Check]:
    linearizable = witnessed(rules.witness, rules.linearizable)
    IS_NEWS.put(linearizable, rules.is_news)
    return {"linearizable": _always(linearizable)}


def _service_of_store(rules: StoreRules) -> Service:
    def only(kind: str, name: str) -> Workload:
        return clients.reads_and_writes(repeat(kind), rules.repeats, name)

    writers = on_call(WRITERS, partial(only, "write"))
    readers = on_call(READERS, partial(only, "read"))
    safety = _safety_of_store(replace(rules, clients=[*writers, *readers]))
    return Service(writers, readers, _anywhere(rules.has_succeeded), safety=safety)


def _with_leaders(spec: Specification, read: Accessors, term: Accessor | None) -> Specification:
    """Return `spec` for servers that say whether they lead, and perhaps in which `term`."""
    spec = replace(spec, leaders=partial(server_rules.leaders, read), has_leads=True)
    return spec if term is None else replace(spec, term=partial(server_rules.term_of, read))


def _with_stability(
    tested: Implementation, spec: Specification, read: Accessors, stable: bool | None
) -> Specification:
    """Return `spec` with `leader_lasts` if it is `stable`, or else a hint if it need not say."""
    if stable:
        return replace(spec, lasting={"leader_lasts": server_rules.leader_lasts(read)})
    # No message resets one of several timeouts, so the leader of any such server keeps changing.
    if stable is False or tested.has_several_timeouts:
        return spec
    goal: Any = spec.goals["never_stuck"]
    counting, sign = server_rules.counting_elections(read, goal)
    steady = {**spec.steady, **checks_of(eventually, never_stuck=counting)}
    return replace(spec, steady=steady, signs=[*spec.signs, sign])


def _check_flags(tested: Implementation, **given: object) -> None:
    for name, value in given.items():
        if not isinstance(value, bool | None):
            raise ScenarioError(f"{tested.title}: {name}={value!r:.60}; give True or False")


def _check_results(tested: Implementation, submit: object, results: object) -> None:
    if tested.has_programs and results is not None:
        raise ScenarioError(f"{tested.title}: remove results=; submit= returns a program's result")
    if not tested.has_programs and (submit is None) != (results is None):
        raise ScenarioError(
            f"{tested.title}: submit= and results= go together; results= gives a server's dict "
            "from the id of each finished operation to its result"
        )


def _at_every_server(workload: Callable[[str], Workload]) -> tuple[Any, Any, Any]:
    """Return the three kinds of clients of a `Specification`, which ignore their responses."""

    def one_call_each(homes: Iterable[int]) -> list[Client]:
        return [Client(f"c{n}", at, workload, 1, times_out=False) for n, at in enumerate(homes, 1)]

    def retrying(size: int) -> list[Client]:
        return [Client(f"c{n + 1}", n, workload, stays=True, early_calls=2) for n in range(size)]

    def racing(size: int, is_faulty: bool) -> list[Client]:
        return one_call_each([*range(min(size, 3)), *((0, 1) if is_faulty or size == 1 else ())])

    return racing, retrying, lambda size: one_call_each([*range(size)] * 2)


def _three(*workloads: Callable[[str], Workload]) -> list[Client]:
    return [Client(f"c{at + 1}", at, each) for at, each in enumerate(workloads)]


def _racing(everyone: list[Client], calls: int) -> tuple[Any, Any]:
    """Return `racing` and `retrying` of a `Specification`. A racing client makes `calls` calls."""

    def racing(size: int, is_faulty: bool) -> list[Client]:
        return [replace(each, calls_max=calls, times_out=is_faulty) for each in everyone]

    return racing, lambda size: everyone[:2]
