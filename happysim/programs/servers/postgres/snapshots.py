"""The states of a database: snapshots, the inputs between them, and their identity.

Whenever no transaction is open, the state is a `Snapshot`: the schema, the rows, the sequences and
the sessions' state. Any other state is the last snapshot with the inputs since then. A schema is
identified by the inputs that made it.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from hashlib import blake2b
from typing import NamedTuple

from happysim.programs.packets import End
from happysim.programs.server_engine import Event
from happysim.programs.servers.postgres.catalog import Catalog, Contents
from happysim.programs.servers.postgres.database import Database
from happysim.programs.servers.postgres.late_commit import MARK
from happysim.programs.servers.postgres.outcome import Kind, Outcome
from happysim.programs.servers.postgres.session import Saved, Session
from happysim.programs.servers.postgres.sql_text import Isolation

# By isolation level: the inputs of other sessions that a read commutes with. It leaves its snapshot
# from REPEATABLE READ on, and predicate locks under SERIALIZABLE.
_PASSES = {
    Isolation.READ_COMMITTED: (Kind.READ, Kind.WRITE, Kind.COMMIT),
    Isolation.REPEATABLE_READ: (Kind.READ, Kind.WRITE),
    Isolation.SERIALIZABLE: (),
}


class Input(NamedTuple):
    """One input to the database at the time `now`: a request, a disconnection or a wake-up.

    `end` identifies the client's connection, which an input without a `request` closes.
    """

    now: int
    end: End | None = None
    startup: bytes = b""
    request: bytes = b""
    event: Event | None = None
    # Whether a transaction that it begins has to count as beginning at an exact time.
    is_timed: bool = False


class Logged(NamedTuple):
    """A request or other input to the database since the last snapshot, with its outcome.

    `began` is true if it began a transaction, because its session was in none.
    """

    given: Input
    outcome: Outcome
    began: bool


@dataclass(frozen=True, eq=False)
class Schema:
    """A version of the schema, which running `inputs` on the snapshot `before` recreates.

    Without `before`, it is the schema of a new cluster.
    """

    identity: bytes
    catalog: Catalog
    before: Snapshot | None = None
    inputs: tuple[Input, ...] = ()
    has_types: bool = False


@dataclass(eq=False)
class Snapshot:
    """The schema, rows and session state of the database while no transaction is open."""

    schema: Schema
    contents: Contents
    sessions: tuple[Saved, ...] = ()
    draws: tuple[tuple[str, int], ...] = ()
    keeps_time: bool = False
    isolation: Isolation = Isolation.READ_COMMITTED
    identity: bytes = field(init=False)

    def __post_init__(self) -> None:
        flags = self.keeps_time and not self.schema.catalog.has_times, self.isolation
        self.identity = _hashed(
            self.schema.identity, self.contents, self.sessions, self.draws, flags
        )


def _hashed(*parts: object) -> bytes:
    return blake2b(ascii(parts).encode(), digest_size=16).digest()


def observable_inputs(base: Snapshot, log: list[Logged], database: Database) -> list[Logged]:
    """Return the inputs in `log`, since `base`, whose effect other sessions could observe.

    Those of a session that has only read, and has ended, are left out.
    """
    had_state = {each.end for each in base.sessions}
    forgets_readers = _PASSES[database.isolation] and not database.has_waited

    def is_observable(given: Input, outcome: Outcome) -> bool:
        session = outcome.session
        is_gone = session and session.is_reader and session not in database.sessions
        if is_gone and forgets_readers and given.end not in had_state:
            return False
        return outcome.kind is not Kind.NOTHING or outcome.reads_clock

    return [each for each in log if is_observable(each.given, each.outcome)]


def _with_prompt_commits(log: list[Logged], passes: tuple[Kind, ...]) -> list[Logged]:
    """Merge each delayed commit in `log` with its statement, if no input between could notice.

    `passes` are the kinds of input that a read commutes with at the current isolation level.
    """
    unaware = [Kind.NOTHING, Kind.PRIVATE, Kind.READ] if passes else [Kind.NOTHING, Kind.PRIVATE]
    made: list[Logged] = []
    # The position of the last input that others can notice, if it is an uncommitted statement.
    at = None
    for each in log:
        given, outcome, _ = each
        if at is not None and given.event is not None and outcome.kind is Kind.COMMIT:
            given, first, began = made[at]
            if first.session is outcome.session:
                del made[at]
                usual = given._replace(request=given.request.removeprefix(MARK))
                made.append(Logged(usual, replace(first, kind=Kind.COMMIT), began))
                at = None
                continue
        if outcome.kind not in unaware:
            is_late = outcome.kind is Kind.WRITE and each.given.request.startswith(MARK)
            at = len(made) if is_late else None
        made.append(each)
    return made


def identity_of(base: Snapshot, log: list[Logged], database: Database) -> bytes:
    """Return a hash of the snapshot `base` and the inputs in `log`, in a canonical order.

    An input that commutes with later ones is moved to just before the first that it does not
    commute with. So equivalent interleavings have the same hash.
    """
    ordered = []
    passes = _PASSES[database.isolation]
    held: dict[Session | None, list[tuple[Kind, Input]]] = {}
    for given, outcome, _ in _with_prompt_commits(observable_inputs(base, log, database), passes):
        session, kind = outcome.session, outcome.kind
        if kind is not Kind.PRIVATE and kind not in passes:
            readers = [x for x in held if x is not session and Kind.READ in dict(held[x])]
            ordered += sorted(ascii(held.pop(each)) for each in readers)
        entry = kind, given if outcome.reads_clock else given._replace(now=0)
        held.setdefault(session, []).append(entry)
        if kind is not Kind.PRIVATE and not (kind is Kind.READ and passes):
            ordered.append(ascii(held.pop(session)))
    rest = sorted(map(ascii, held.values())), database.keeps_time, database.isolation
    return _hashed(base.identity, ordered, *rest, database.events())
