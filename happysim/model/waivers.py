"""The words of `allows=` that waive the second witness of a verdict, or accept one doubt."""

from __future__ import annotations

# Do not repeat the steps of handlers that wait on their real coroutines.
UNCONFIRMED_HANDLERS = "unconfirmed-handlers"
# Do not compare a proof over sets of states with the states that runs have reached.
UNCONFIRMED_PROOFS = "unconfirmed-proofs"

# What a verdict assumes under each waiver.
WAIVERS = {
    UNCONFIRMED_HANDLERS: "handlers that wait are modelled as Python runs them",
    UNCONFIRMED_PROOFS: "a proof over sets of states covers every run",
}

# The words that accept one doubt each. What follows a colon stands for the subject of the doubt.
DOUBTS = (
    # The property could not have failed.
    "vacuous:NAME",
    "unused:NAME",
    "dropped:NAME",
    "no-steps",
    "no-messages",
    # A failure is suspected.
    "maybe-diverged:NAME",
    "maybe-stuck:NAME",
    "maybe-hot:NAME",
    "bounded-liveness:NAME",
    "unrepeated-run:NAME",
    "unrepeated-exception",
    "undecided-exceptions",
    "endless-runs",
    # The property leaves something out.
    "skipped:NAME",
    "uncompared:NAME",
    # The history may be incomplete.
    "unrecorded:REQUEST",
    "no-effect:EXCEPTION",
    "repairs:NAME",
    "only-quiescent",
    "no-pause",
    # A node differs from Python.
    "identity:NAME",
    "tear-order:CLASS",
    "same-step:METHOD",
    "one-pid",
    "sleep",
    # A program differs from the real system.
    "raises:CLASS",
    "unawaited:NAME",
    "process-pools",
    "own-folders",
    "old-times",
    "import-times",
    "frozen-time",
    "teardown:FIXTURE",
    "time-wait",
    "backlog",
    "datagram-buffers",
    "stream-buffers",
    "unix-buffers",
    "keepalive",
    "tcp-deadlines",
    "addresses",
    "certificates",
    "descriptors",
    "socket-option:NAME",
    "file-times",
    "inodes",
    "os:NAME",
    "sqlite-commits",
    "lazy-expiry",
    "redis-clients",
    "redis:COMMAND",
    "atomic-sql-functions",
    "cached-sequences",
    "connection-limits",
    "late-now",
    "transaction-ids",
    "postgres:NAME",
)


def accepts_a_doubt(word: object) -> bool:
    """Return whether `word` is one of `DOUBTS`, with a subject if that needs one."""
    if not isinstance(word, str):
        return False
    kind, colon, subject = word.partition(":")
    if not colon:
        return word in DOUBTS
    return bool(subject) and any(known.startswith(f"{kind}:") for known in DOUBTS)
