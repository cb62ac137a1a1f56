"""Clients: `Script`, and the requests that it can yield."""

from happysim.model.script import Script, TimedOut, call, choose, post, sleep

__all__ = ["Script", "TimedOut", "call", "choose", "post", "sleep"]
