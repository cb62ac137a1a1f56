"""Initializes a world's PostgreSQL server from an SQL script, without a client library."""

from __future__ import annotations

from happysim.errors import ScenarioError
from happysim.programs.net import postgres_wire as wire
from happysim.programs.packets import End
from happysim.programs.servers.machine import Input, Machine, State


def run_script(sql: str, machine: Machine, state: State) -> State:
    """Run the setup `sql` on the server `machine` in `state`, and return the new state.

    It is sent as one request. Raises `ScenarioError` if it fails or does not finish.
    """
    end = End("setup~", machine.name, machine.kind.port, 0, serves=True)
    startup = wire.message(b"", wire.VERSION + b"user\0postgres\0\0")
    given = Input(end, wire.query(sql.encode()), (startup,))
    move = machine.step(state, given, lambda ticks: state.now, lambda outcomes: 0)
    messages = dict(wire.messages(b"".join(data for _, data in move.effect.replies)))
    if wire.ERROR in messages:
        fields = wire.fields_of(messages[wire.ERROR])
        line = sql[: int(fields.get(b"P", 0))].count("\n") + 1
        at = f" in line {line}" if b"P" in fields else ""
        raise ScenarioError(
            f"the setup of server {machine.name} failed{at}: {fields[b'M'].decode()}"
        )
    if messages.get(wire.READY) != wire.IDLE:
        raise ScenarioError(
            f"the setup of server {machine.name} does not finish; end its transaction with COMMIT, "
            "and remove any pg_sleep or COPY"
        )
    return machine.step(move.after, Input(end), lambda ticks: state.now, lambda outcomes: 0).after
