"""Clients: `Script` and the requests that it can yield, and the calls of nodes."""

from happysim.model.script import Calls, Script, TimedOut, call, choose, post, sleep
from happysim.model.waiting.calls import QuorumTimeout
from happysim.model.waiting.requests import RemoteRequest

__all__ = [
    "Calls",
    "QuorumTimeout",
    "RemoteRequest",
    "Script",
    "TimedOut",
    "call",
    "choose",
    "post",
    "sleep",
]
