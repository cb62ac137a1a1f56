"""The messages of Raft. Indices count from 1, as in the paper.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRequest
from happysim.model.message import message
from happysim.model.script import Operation
from happysim.protocols.raft.configuration import Configuration
from happysim.protocols.requests import check_serial

# -- clients -------------------------------------------------------------------------------------


@message
class ReadRequest(CommandRequest):
    """A client script's request for a read-only `command`, which bypasses the log and the disk.

    The response is the result or `NotLeader`.
    """

    command: Any


@message
class ChangeMembership:
    """A client script's request to make these the only `voters` and `learners`.

    The response is the `Configuration` once it is committed, or `ChangeRefused`, `NotLeader` or
    `Overwritten`. `serial` is as in `ClientRequest`.
    """

    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()
    serial: int | None = None

    def __post_init__(self) -> None:
        for names in (self.voters, self.learners):
            if isinstance(names, str):
                raise ProtocolError(f"ChangeMembership takes names in a tuple: ({names!r},)")
        check_serial(self)


@message
class ChangeRefused:
    """The leader rejected a `ChangeMembership`, for this `reason`."""

    reason: str


@message
class TransferLeadership:
    """A client script's request that the leader hand over to the server `to`.

    The response is True once that server has been told to start an election, or `TransferRefused`
    or `NotLeader`.
    """

    to: str


@message
class TransferRefused:
    """The leader rejected or abandoned a `TransferLeadership`, for this `reason`."""

    reason: str


# -- servers (figure 2) --------------------------------------------------------------------------


@message
class Entry:
    """A log entry.

    Attributes:
        term: The term in which it was appended.
        command: The command. A `Configuration` changes the membership. An entry with neither a
            command nor an operation is a new leader's no-op.
        operation: The operation to respond to, or None if no response is expected.
        serial: The client's number for the command.
    """

    term: int
    command: Any = None
    operation: Operation | None = None
    serial: int = 0


@message
class RequestVote:
    """A candidate's request for a vote in `term`, with its last log entry (0, 0 if none)."""

    term: int
    last_index: int
    last_term: int


@message
class RequestVoteAtOnce:
    """A `RequestVote` during a leadership transfer, which followers of a live leader do not ignore.

    See the dissertation, sections 3.10 and 4.2.3.
    """

    term: int
    last_index: int
    last_term: int


@message
class TimeoutNow:
    """Makes the target of a leadership transfer start an election immediately."""

    term: int


@message
class Vote:
    """Grants the sender's vote in `term` to the receiver."""

    term: int


@message
class PreVote:
    """Asks whether the receiver would vote for the sender in `term`, which has not started yet.

    The fields are as in `RequestVote`. See the dissertation, section 9.6.
    """

    term: int
    last_index: int
    last_term: int


@message
class PreVoteGranted:
    """The sender would vote for the receiver in `term`."""

    term: int


@message
class AppendEntries:
    """Asks a follower to append `entries` after the entry (`prev_index`, `prev_term`)."""

    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit_index: int


@message
class AppendEntriesReply:
    """The sender's log matches the leader's up to `index`."""

    term: int
    index: int


@message
class AppendEntriesRefusal:
    """The sender's log does not match at `index`, the `prev_index` of the request.

    Its entry there has `conflict_term`, and its first entry of that term is at `first_index`. If
    its log is too short, these are 0 and the index after its last entry.
    """

    term: int
    index: int
    conflict_term: int
    first_index: int


@message
class Snapshot:
    """Replaces the log up to the entry at `index`, which has this `term` (dissertation, chapter 5).

    Attributes:
        state: The state machine's state.
        sessions: (client, serial, result) for each client's last command, so that retries are still
            applied once.
        configuration: The latest configuration up to `index`.
    """

    index: int = 0
    term: int = 0
    state: Any = None
    sessions: tuple[tuple[str, int, Any], ...] = ()
    configuration: Configuration | None = None


@message
class InstallSnapshot:
    """Sends a snapshot to a follower that lacks entries which the leader has discarded."""

    term: int
    snapshot: Snapshot


@message
class Probe:
    """Asks a follower to confirm that the sender still leads `term`, before it serves reads."""

    term: int
    round: int


@message
class ProbeReply:
    """Confirms that the receiver was the sender's leader when the `Probe` of `round` arrived."""

    term: int
    round: int


@message
class NewerTerm:
    """The response to a server's request from an older term."""

    term: int
