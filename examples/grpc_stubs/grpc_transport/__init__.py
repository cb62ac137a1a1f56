"""Runs generated gRPC stubs and servicers on `happysim.rpc`, so that happysim can check them.

Copy this folder, and call `install()` before the code under test is imported. Diagrams then show
each call with the fields of its messages. If the copy is in `site-packages`, they show the lines of
your code that wait for a call, instead of this package's.

Covered, for `grpc` and `grpc.aio`: unary calls on insecure channels, `future()`, deadlines, status
codes, request metadata, the size of a server's thread pool, and `stop()`.

Not covered, and so raising `NotCovered`: streams, TLS, interceptors, retry policies, response
metadata, `maximum_concurrent_rpcs`, a pool's initializer, and both kinds of server in one program.

Differences from gRPC:

- A program that is down, cut off or not yet serving is like a host that does not answer. A call
  to it ends with DEADLINE_EXCEEDED, or with UNAVAILABLE after `connection_timeout`, not at once.
- A server does not learn that a client has cancelled a call, so its handler runs on.
- If `stop()` cancels the call of a blocking handler, its client learns that when the handler ends.
- A failed assertion in a handler is a violation, not the status UNKNOWN.
- Other options, such as limits on the size of messages, are ignored.
- gRPC never delivers a request twice, so a duplicate is answered with UNAVAILABLE, like a broken
  connection. But a server that restarts between two copies handles both: if that is a problem,
  declare faults without `duplicates`.
"""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any
from unittest.mock import patch

import grpc

from grpc_transport.channels import AioChannel, Channel
from grpc_transport.not_covered import NotCovered, reject
from grpc_transport.servers import AioServer, Server

__all__ = ["NotCovered", "install"]


def install(
    program_at: Callable[[str], str] = lambda target: target.rpartition(":")[0],
    connection_timeout: float = 20,
) -> ExitStack:
    """Replace gRPC's channels and servers. Closing the result, or leaving its `with`, undoes that.

    Args:
        program_at: Returns the name of the program at a channel's target. By default, the target
            "n1:50051" is the program "n1".
        connection_timeout: The seconds after which a call without a deadline fails with
            UNAVAILABLE, so that a lost message is not a deadlock. No handler may take longer.
    """
    undo = ExitStack()
    for module, channel, server in (grpc, Channel, Server), (grpc.aio, AioChannel, AioServer):
        replacements: dict[str, Any] = {
            "insecure_channel": partial(channel, program_at, connection_timeout),
            "secure_channel": partial(reject, "TLS"),
            "server": server,
        }
        undo.enter_context(patch.multiple(module, **replacements))
    undo.enter_context(patch("grpc.intercept_channel", partial(reject, "interceptors")))
    return undo
