"""Run a sans-I/O object, such as your own Raft, as a node: `connect` and its options."""

from happysim.model.connected import Connected, connect
from happysim.model.connection import ALL, PEERS, Timeout

__all__ = ["ALL", "PEERS", "Connected", "Timeout", "connect"]
