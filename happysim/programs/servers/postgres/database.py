"""`Database`: runs requests on PostgreSQL sessions, and tracks which of them wait and how long.

A request is atomic, except that it may wait for a lock, sleep, or stop before its implicit commit.
It then resumes in a later step.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any, cast

from happysim.content.reachability import reachable_from
from happysim.model.note import assumption, sampled
from happysim.programs.fidelity import postgres as rows
from happysim.programs.net import postgres_wire as wire
from happysim.programs.packets import End
from happysim.programs.scheduler import Variant
from happysim.programs.server_engine import Event, ServerError
from happysim.programs.servers.postgres import bootstrap, late_commit
from happysim.programs.servers.postgres.backend import WaitState
from happysim.programs.servers.postgres.catalog import Catalog
from happysim.programs.servers.postgres.cluster import Cluster
from happysim.programs.servers.postgres.fidelity import Features
from happysim.programs.servers.postgres.outcome import Kind, Outcome
from happysim.programs.servers.postgres.replies import (
    has_different_rows,
    scrubbed,
    with_sorted_rows,
)
from happysim.programs.servers.postgres.row_order import has_found_row
from happysim.programs.servers.postgres.session import (
    DEADLOCK,
    IDLE,
    IDLE_IN_TRANSACTION,
    SLEEP,
    Saved,
    Session,
)
from happysim.programs.servers.postgres.sql_text import (
    BEGIN,
    CONSTANT,
    SELECT,
    Isolation,
    Traits,
    isolation_in,
    traits_of,
)

_GRANTED, _COMMITS = "granted", "commits"
_PREPARES = wire.PARSE + wire.DESCRIBE + wire.FLUSH + wire.SYNC
# A waiting request is interrupted this many times before the whole server is restarted instead.
_INTERRUPTS_MAX = 4
_JOINT_BEGIN = assumption(
    "nothing came between a BEGIN that psycopg sent by itself and the next statement",
    "no delay after BEGIN",
)
_NOTES = {
    bootstrap.UNIQUE: assumption(
        "PostgreSQL's UUIDs were unique, and only one value was tried for each", "unique UUIDs"
    ),
    bootstrap.RANDOM: sampled("PostgreSQL's random() was called, and only one seed was tried"),
}


class Database:
    """The client sessions of a PostgreSQL server. Between steps, each is idle or blocked."""

    def __init__(self, cluster: Cluster, catalog: Catalog) -> None:
        self.cluster, self.catalog = cluster, catalog
        self.sessions: list[Session] = []
        # By client: how many of its requests have drawn random values.
        self.draws = Counter[str]()
        # Whether transactions begin at an exact time, and the strongest level that any may have.
        self.keeps_time, self.isolation = False, Isolation.READ_COMMITTED
        # Whether DDL may have been committed since `catalog` was read, and the DDL since then.
        self.has_new_schema, self.recent_ddl = False, ""
        self.has_waited = False
        self.now, self.outcome = 0, Outcome()

    def begin_input(self, now: int) -> Outcome:
        self.now, self.outcome = now, Outcome()
        self.cluster.server.clock.set(now)
        return self.outcome

    def find(self, end: End) -> Session | None:
        return next((x for x in self.sessions if x.end == end and not x.is_closed), None)

    def open(self, saved: Saved) -> Session:
        """Open a session with the state `saved`: a new one, or one from a snapshot."""
        ranks = {each.rank for each in self.sessions if each.end == saved.end}
        rank = min(set(range(len(ranks) + 1)) - ranks)
        self.cluster.server.clock.set(saved.idle_since or self.now)
        made = Session(self.cluster, saved, rank, self.draws[saved.end.client])
        made.set_deadlines(saved.idle_since or self.now, True, 0)
        self.cluster.server.clock.set(self.now)
        self.sessions.append(made)
        return made

    # -- inputs ----------------------------------------------------------------------------------

    def send(self, end: End, startup: bytes, request: bytes, greeting: list[wire.Message]) -> None:
        """Run `request` on the connection `end`, which is opened with `startup` if it is new.

        The client has already received the generic startup reply `greeting`. So a new session sends
        only the server parameters that differ for its role.
        """
        if wire.is_first(request):
            self._cancel(int.from_bytes(request[8:12]))
            self.outcome.replies.append((end, b""))
            return
        if request[:1] == wire.TERMINATE:
            self.close(end)
            self.outcome.replies.append((end, b""))
            return
        session = self.find(end)
        if session is None:
            session = self.open(Saved(end, startup))
            self.isolation = max(self.isolation, isolation_in(startup.decode("latin-1")))
            kinds, messages = (wire.PARAMETER, wire.ERROR), session.backend.greeting
            self._reply(
                session, [each for each in messages if each[0] in kinds and each not in greeting]
            )
        self.outcome.session = session
        if session.backend.wait_state is not WaitState.ENDED:
            session.backlog.append(request)
            self._go_on(session)

    def close(self, end: End) -> None:
        """Close the connection `end`.

        As in PostgreSQL, a request that waits does not notice that its client has gone.
        """
        if session := self.find(end):
            self.outcome.session, session.is_closed = session, True
            is_busy = session.is_waiting or session.late
            if not (session.may_have_state or is_busy or session.has_temporary):
                kind = Kind.READ if session.is_reader else Kind.COMMIT
                self.outcome.kind = Kind.PRIVATE if session.is_idle else kind
            self._go_on(session)

    def fire(self, event: Event) -> None:
        """Resume the session of `event`: it commits, gets its lock, or notices a timeout."""
        (session,) = (
            x for x in self.sessions for name, _ in self._events_of(x) if name == event.key
        )
        self.outcome.session, was_waiting = session, session.is_waiting
        if session.is_uncommitted:
            self._commit(session)
        else:
            found = session.backend.resume()
            has_progressed = bool(found) or event.at is None or self._began_to_wait(session)
            self._received(session, found, has_progressed or was_waiting != session.is_waiting)
        self._go_on(session)

    def _commit(self, session: Session) -> None:
        assert session.late is not None
        kind, body = session.late.commit()
        messages = session.backend.send(wire.message(kind, body), kind)
        self._received(session, messages, True)
        self.outcome.kind = self._kind(session, "", messages, is_read=False, was_open=False)

    def _began_to_wait(self, session: Session) -> bool:
        sql = b"select from pg_lock_status() where pid = %d and not granted and waitstart = now()"
        return bool(self.cluster.control.ask(sql % session.backend.pid))

    def _cancel(self, pid: int) -> None:
        for session in [each for each in self.sessions if each.pid == pid and each.is_waiting]:
            self._received(session, session.backend.resume(interrupts=True), True)
            self._go_on(session)

    def _go_on(self, session: Session) -> None:
        """Run the queued requests of `session` until it blocks, then update the other sessions."""
        while (
            session.backlog and session.backend.wait_state is WaitState.READING and not session.late
        ):
            self._run(session, session.backlog.pop(0))
        if session.is_stateless or (session.is_closed and not (session.is_waiting or session.late)):
            self._release(session)
        for each in self.sessions:
            if each.listens and each.is_idle and each is not session:
                self._received(
                    each, each.backend.send(wire.message(wire.SYNC), wire.SYNC)[:-1], True
                )
        self._update_waiters()

    def _release(self, session: Session) -> None:
        self.sessions.remove(session)
        is_plain = session.is_reader and not (session.may_have_state or session.has_prepared)
        self.cluster.release(session.backend, not session.due(IDLE, 0), is_plain)

    def _run(self, session: Session, request: bytes) -> None:
        backend, outcome = session.backend, self.outcome
        found = [each for each in wire.messages(request) if each[0] != wire.REMINDER]
        was_idle, is_late = session.is_idle, found[0][0] == wire.LATE
        del found[:is_late]
        begin = [(wire.QUERY, found.pop(0)[1])] if found[0][0] == wire.DEFERRED else []
        self.isolation = max(self.isolation, isolation_in(begin[0][1].decode() if begin else ""))
        kinds = b"".join(kind for kind, _ in found)
        if wire.CALL in kinds:
            raise ServerError("large objects and fast-path calls are not supported; use bytea")
        prepared = dict(session.prepared)
        sql, values = session.statements_in(found)
        definitions = self.catalog.used_by(self.recent_ddl + sql) + self.recent_ddl
        traits = self._traits_of(sql, values, definitions)
        features = self.catalog.features(sql, definitions)
        session.note(traits)
        session.row_locks.begin(sql + values, features, was_idle)
        self.isolation = max(self.isolation, traits.isolation)
        was_open = backend.status != wire.IDLE or bool(begin)
        if traits.reads_clock and not was_idle and not session.is_timed:
            outcome.untimed = session
        self.keeps_time |= traits.reads_clock
        has_locks = not session.is_reader or session.may_have_state
        # A portal that has a name can be read later, from the snapshot of this moment.
        has_portal = any(kind == wire.BIND and body[0] for kind, body in found)
        is_read = (traits.is_read and not has_portal) or not kinds.strip(_PREPARES)
        session.is_reader &= is_read
        session.late = late_commit.LateCommit(kinds) if is_late else None
        messages = _sent(session, begin, found)
        if traits.changes_cluster:
            outcome.reports.add(bootstrap.DDL)
            session.has_ddl = True
            self.cluster.forget_backends()
        self._received(session, messages, True, was_open)
        if not outcome.reports.isdisjoint((bootstrap.DDL, bootstrap.NEW_TYPE, bootstrap.TEMPORARY)):
            self.recent_ddl += f"{sql};"
        outcome.notes += features.notes if wire.EXECUTE in kinds or kinds == wire.QUERY else ()
        if not (was_open or is_read or is_late):
            self._offer_late_commit(session, features, kinds, messages)
        if was_idle:
            is_open = not (session.is_idle or session.is_uncommitted)
            session.is_timed = (self.keeps_time or self.catalog.has_times) and is_open
            outcome.reads_clock |= session.is_timed
            outcome.ticks |= session.is_timed
            outcome.notes += [_JOINT_BEGIN] if begin and session.is_timed else []
        if (
            backend.wait_state is WaitState.LOCKED and has_locks
        ):  # It may become part of a deadlock.
            outcome.reads_clock = session.is_wait_timed = True
        outcome.kind = self._kind(session, sql, messages, is_read, was_open)
        if was_idle and outcome.kind is Kind.READ:
            outcome.kind = self._kind_of_first_read(session, sql, kinds)
        if outcome.kind is Kind.NOTHING and (prepared != session.prepared or not backend.is_synced):
            outcome.kind = Kind.READ

    def _traits_of(self, sql: str, values: str, definitions: str) -> Traits:
        traits = traits_of(sql, values, definitions)
        text = f"{sql};{definitions}"
        if traits.lacks_order or (traits.is_sorted and self.catalog.may_have_ties(text)):
            return traits._replace(lacks_order=self.catalog.may_read_several_rows(text))
        return traits

    def _offer_late_commit(
        self, session: Session, features: Features, kinds: bytes, messages: list[wire.Message]
    ) -> None:
        """Let the search also try committing this autocommit request in a separate, later step.

        It is offered only if the commit may publish a write or release a lock.
        """
        outcome = self.outcome
        if features.copies_in:
            outcome.notes.append(rows.JOINT_COMMIT.note())
        is_possible = features.fits_transaction and late_commit.can_stop(kinds)
        if (
            is_possible
            and features.may_write
            and late_commit.may_hold_something(features, messages)
        ):
            # After a wait, the commit is at another instant, which may have other rivals.
            outcome.variants = (Variant(late_commit.VARIANT, needs_rival=not session.is_waiting),)

    def _kind_of_first_read(self, session: Session, sql: str, kinds: bytes) -> Kind:
        if BEGIN.fullmatch(sql) and kinds == wire.QUERY:
            return Kind.PRIVATE
        is_over = session.is_idle and self.isolation < Isolation.SERIALIZABLE
        return Kind.NOTHING if is_over else Kind.READ

    def _kind(
        self,
        session: Session,
        sql: str,
        messages: list[wire.Message],
        is_read: bool,
        was_open: bool,
    ) -> Kind:
        had_snapshot, has_ended = session.has_snapshot, _ends_transaction(messages)
        is_inside = session.backend.status == wire.IN_TRANSACTION and not has_ended
        session.has_snapshot = is_inside and (had_snapshot or bool(SELECT.match(sql)))
        has_failed = any(kind == wire.ERROR for kind, _ in messages)
        if session.is_waiting or session.listens or self.recent_ddl or has_failed:
            return Kind.OTHER
        if is_read and had_snapshot and CONSTANT.match(sql):
            return Kind.NOTHING
        if session.is_reader or (is_read and not has_ended):
            return Kind.READ
        return Kind.WRITE if (was_open and is_inside) or session.late else Kind.COMMIT

    # -- messages from backends ------------------------------------------------------------------

    def _received(
        self,
        session: Session,
        found: list[wire.Message],
        has_progressed: bool,
        was_open: bool = False,
    ) -> None:
        """Process the messages `found` from the backend of `session`, and forward the client's.

        `has_progressed` is False if the session is still in the same wait. `was_open` means that
        the request began inside a transaction.
        """
        outcome, traits, sleep, shown = self.outcome, session.traits, 0, []
        unlisted = b""
        for kind, body in found:
            fields = wire.fields_of(body) if kind in (wire.NOTICE, wire.ERROR) else {}
            if kind == wire.NOTICE and fields[b"C"] in bootstrap.CODES:
                self._report(session, fields[b"C"])
                sleep = int(fields[b"M"]) if fields[b"C"] == bootstrap.SLEEP else sleep
                unlisted = fields[b"M"] if fields[b"C"] == bootstrap.UNLISTED else unlisted
            else:
                shown.append((kind, scrubbed(kind, body, fields, self.cluster.pids)))
        is_uncommitted = was_open and session.backend.status != wire.IDLE
        is_uncommitted &= not _ends_transaction(found)
        self.has_new_schema |= session.has_ddl and not is_uncommitted
        if session.row_locks.has_contended(shown):
            outcome.notes.append(rows.ROW_LOCKS.note())
        if traits and traits.lacks_order and _shows_order(traits, shown):
            outcome.notes.append(rows.ROW_ORDER.note())
        shown = with_sorted_rows(shown) if traits and traits.is_unordered else shown
        if (late := session.late) is not None:
            late.hold(shown)
            is_over = session.is_idle or session.backend.wait_state is WaitState.ENDED
            session.late, shown = (None, late.reply()) if is_over else (late, [])
        session.read_timeouts()
        session.set_deadlines(self.now, has_progressed, sleep)
        session.is_wait_timed &= not has_progressed
        outcome.ticks |= bool(traits and traits.reads_clock)
        outcome.reads_clock |= bool(session.deadlines) or outcome.ticks
        if not session.is_waiting:
            session.traits = None
        elif traits and traits.unread_timeouts:
            raise ServerError(
                f"a request sets {min(traits.unread_timeouts)} to a computed value, and then "
                "waits; set it in a statement of its own, or to a constant"
            )
        if unlisted:
            raise ServerError(
                f"SQL that calls `{unlisted.decode()}` cannot be checked: {rows.OTHER_FORMS.text}; "
                "remove it from the code under test"
            )
        self._reply(session, shown)

    def _report(self, session: Session, code: bytes) -> None:
        if code in _NOTES:
            session.backend.seed = None
        if code in _NOTES and code not in self.outcome.reports:
            self.draws[session.end.client] += 1
            self.outcome.notes.append(_NOTES[code])
        self.outcome.reports.add(code)
        self.cluster.needs_restart |= code == bootstrap.LASTING
        session.has_temporary |= code == bootstrap.TEMPORARY
        session.has_ddl |= code in (bootstrap.DDL, bootstrap.NEW_TYPE)

    def _reply(self, session: Session, found: list[wire.Message]) -> None:
        if found and not session.is_closed:
            self.outcome.replies.append((session.end, wire.joined(found)))
        if session.backend.wait_state is WaitState.ENDED and not session.is_closed:
            self.outcome.replies.append((session.end, b""))

    # -- waiters ---------------------------------------------------------------------------------

    def _update_waiters(self) -> None:
        """Mark the sessions whose lock was granted; start deadlock timers for those in a cycle.

        If the clock was not read when a wait began, its timer may fire before that of the latest
        wait.
        """
        waiters = {
            x.backend.pid: x for x in self.sessions if x.backend.wait_state is WaitState.LOCKED
        }
        self.has_waited |= bool(waiters)
        edges = {}
        for pid, session in waiters.items():
            edges[pid], is_blocked = self.cluster.blockers(session.backend)
            session.is_granted = not is_blocked
            for holder in (each for each in self.sessions if each.backend.pid in edges[pid]):
                session.row_locks.wait_for(holder.row_locks)
        for pid, session in waiters.items():
            has_timer = any(name == DEADLOCK for name, _ in session.deadlines)
            is_in_cycle = pid in reachable_from(edges[pid], edges)
            if session.waits_since is not None and not has_timer and is_in_cycle:
                due = {
                    each
                    for each in session.due(DEADLOCK, session.waits_since)
                    if each[1] > self.now
                }
                if not due and not session.is_wait_timed:
                    due = set(session.due(DEADLOCK, self.now))
                session.deadlines |= due

    def _events_of(self, session: Session) -> Iterator[tuple[tuple[object, ...], Event]]:
        who, key = session.end.client, (session.end, session.rank)
        if session.is_uncommitted:
            yield (*key, _COMMITS), Event(f"{who} commits")
        elif session.backend.wait_state is WaitState.LOCKED and session.is_granted:
            yield (*key, _GRANTED), Event(f"{who} gets its lock")
        elif session.deadlines and (session.is_waiting or session.backend.is_synced):
            name, at = min(session.deadlines, key=lambda each: each[::-1])
            text = f"the pg_sleep of {who} ends" if name == SLEEP else f"the {name} of {who} fires"
            yield (*key, name), Event(text, at, is_passive=name == IDLE)

    def events(self) -> tuple[Event, ...]:
        """Return the events that may happen without a request: commits, lock grants, timeouts."""
        ordered = sorted(self.sessions, key=lambda each: (each.end, each.rank))
        return tuple(made._replace(key=key) for x in ordered for key, made in self._events_of(x))

    def commits(self) -> list[Event]:
        """Return the pending events that are the delayed implicit commit of a statement."""
        return [each for each in self.events() if cast("Any", each.key)[-1] == _COMMITS]

    def drop_sessions(self) -> bool:
        """End all sessions and roll them back. Return False if the server has to be restarted."""
        self.outcome = Outcome()
        for session in self.sessions:
            for _ in range(_INTERRUPTS_MAX):
                if session.is_waiting:  # If it has got its lock, it may even commit.
                    self._reports_in(session, session.backend.resume(interrupts=True))
                    self.has_new_schema |= session.has_ddl
        if any(each.is_waiting for each in self.sessions):
            return False
        for session in list(self.sessions):
            self._release(session)
        return True

    def _reports_in(self, session: Session, messages: list[wire.Message]) -> None:
        for code in (wire.fields_of(body)[b"C"] for kind, body in messages if kind == wire.NOTICE):
            if code in bootstrap.CODES:
                self._report(session, code)


def _sent(
    session: Session, begin: list[wire.Message], request: list[wire.Message]
) -> list[wire.Message]:
    """Send `begin`, a BEGIN or nothing, and then `request`. Return only the reply to `request`."""
    if session.late is not None:
        has_timeout = bool(session.due(IDLE_IN_TRANSACTION, 0))
        begin, request = session.late.statement(request, has_timeout)
    kinds = b"".join(kind for kind, _ in begin + request)
    messages = session.backend.send(wire.joined(begin + request), kinds)
    return messages[messages.index((wire.READY, wire.IN_TRANSACTION)) + 1 :] if begin else messages


def _shows_order(traits: Traits, reply: list[wire.Message]) -> bool:
    """Return whether another order of rows could change the `reply` to a request with `traits`."""
    takes_some = traits.follows_scan or any(kind == wire.SUSPENDED for kind, _ in reply)
    return has_different_rows(reply) or (takes_some and has_found_row(reply))


def _ends_transaction(messages: list[wire.Message]) -> bool:
    return any((wire.COMPLETE, tag) in messages for tag in (b"COMMIT\0", b"ROLLBACK\0"))
