"""The words of `World.of(allows=...)` that waive the second witness of a verdict."""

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
