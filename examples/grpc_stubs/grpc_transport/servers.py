"""The server's side: servers, and the context that a handler gets."""

import asyncio
import inspect
import sys
import threading
import time
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from types import SimpleNamespace
from typing import Any, NoReturn

import grpc
from grpc import StatusCode

from grpc_transport.messages import (
    EXPIRED,
    UNAVAILABLE,
    HandlerError,
    Metadatum,
    Reply,
    Request,
    convert,
    fields,
)
from grpc_transport.not_covered import Partial, reject
from happysim import rpc

# By port. Each program has its own copy, as of all globals.
_SERVERS: dict[str, Any] = {}
_NOT_FOUND = Reply(StatusCode.UNIMPLEMENTED, "Method not found!")
_FIRST_FREE_PORT = 49152
_FOREVER = float(2**63)  # about what `grpc` gives as the time left without a deadline


class Context(Partial):
    def __init__(self, request: Request) -> None:
        self._metadata = request.metadata
        # As in gRPC, a request carries a duration, so the deadline is later than the client's.
        self._deadline = None if request.timeout is None else time.monotonic() + request.timeout
        self._code: StatusCode | None = None
        self._details: str | None = None
        self._is_aborted = False

    def invocation_metadata(self) -> tuple[Metadatum, ...]:
        return self._metadata

    def time_remaining(self) -> float | None:
        return _FOREVER if self._deadline is None else max(0, self._deadline - time.monotonic())

    def is_active(self) -> bool:
        return self.time_remaining() != 0

    def set_code(self, code: StatusCode) -> None:
        self._code = code

    def set_details(self, details: str) -> None:
        self._details = details

    def abort(self, code: StatusCode, details: str) -> Any:
        self._code, self._details, self._is_aborted = code, details, True
        raise grpc.aio.AbortError

    def reply(self, handler: Any, response: Any) -> Reply:
        """Return the reply of `handler`, which has returned `response`."""
        if self._code not in (None, StatusCode.OK):
            return Reply(self._code, self._details or "")
        data = convert(handler.response_serializer, response)
        return Reply(StatusCode.OK, data=data, text=fields(response))

    def failure(self, error: Exception, is_aio: bool) -> Reply:
        """Return the reply of a handler that has aborted. For any other `error`, raise."""
        if isinstance(error, AssertionError):
            raise error
        code = StatusCode.UNKNOWN if self._code in (None, StatusCode.OK) else self._code
        if self._is_aborted:
            return Reply(code, self._details or "")
        if is_aio:
            details = f"Unexpected {type(error)}: {error}"
        else:
            details = self._details or f"Exception calling application: {error}"
        raise HandlerError(Reply(code, details)) from error


class AioContext(Context):
    def time_remaining(self) -> float | None:
        return None if self._deadline is None else super().time_remaining()

    async def abort(self, code: StatusCode, details: str = "") -> NoReturn:
        raise super().abort(code, details)


class _Server(Partial):
    def __init__(
        self,
        handlers: Iterable[Any] | None = None,
        interceptors: Any = None,
        options: Any = None,
        maximum_concurrent_rpcs: int | None = None,
        compression: Any = None,
    ) -> None:
        if interceptors:
            reject("interceptors")
        if maximum_concurrent_rpcs is not None:
            reject("maximum_concurrent_rpcs")
        self._services = list(handlers or ())
        self._is_serving = False
        self._seen: set[str] = set()
        self._calls: list[Any] = []

    def add_generic_rpc_handlers(self, services: Iterable[Any]) -> None:
        self._services += services

    def add_registered_method_handlers(self, service: str, handlers: dict[str, Any]) -> None:
        self._services.append(grpc.method_handlers_generic_handler(service, handlers))

    def add_insecure_port(self, address: str) -> int:
        if any(type(each) is not type(self) for each in _SERVERS.values()):
            reject("grpc.server() and grpc.aio.server() in one program")
        port = address.rpartition(":")[2]
        if port == "0":
            port = str(_FIRST_FREE_PORT + len(_SERVERS))
        _SERVERS[port] = self
        return int(port) if port.isdigit() else 1  # as for a Unix socket

    def add_secure_port(self, address: str, server_credentials: Any) -> NoReturn:
        reject("TLS")

    def accepts(self, request: Request) -> bool:
        """Return whether this server is serving, and `request` is not a duplicate."""
        is_new = request.id not in self._seen
        self._seen.add(request.id)
        return self._is_serving and is_new

    def handler_of(self, request: Request) -> Any:
        call = SimpleNamespace(method=request.path, invocation_metadata=request.metadata)
        handler = next(filter(None, (each.service(call) for each in self._services)), None)
        if handler and not handler.unary_unary:
            reject(f"streams, such as {request.path}")
        return handler


def _dispatch(method: str, request: Request) -> Any:
    server = _SERVERS.get(request.port)
    if server is None or not server.accepts(request):
        return UNAVAILABLE
    handler = server.handler_of(request)
    return server.answer(handler, request) if handler else _NOT_FOUND


def _initializer_of(thread_pool: Any) -> Any:
    if sys.version_info >= (3, 14):
        return thread_pool._create_worker_context().initializer
    return thread_pool._initializer


class Server(_Server):
    def __init__(self, thread_pool: Any, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if _initializer_of(thread_pool):
            reject("a thread pool with an initializer")
        # Each request has a thread already. Handing it to the pool would double the steps of a run.
        self._workers = threading.Semaphore(thread_pool._max_workers)
        self._stopped = threading.Event()

    def start(self) -> None:
        self._is_serving = True
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            rpc.serve(_dispatch)
        else:  # On this thread, `serve` would handle the requests in tasks.
            threading.Thread(target=rpc.serve, args=[_dispatch]).start()

    def answer(self, handler: Any, request: Request) -> Reply:
        context = Context(request)
        self._calls.append(context)
        try:
            with self._workers:
                is_cancelled = self._stopped.is_set()
                reply = UNAVAILABLE if is_cancelled else self._handle(handler, request, context)
            return UNAVAILABLE if self._stopped.is_set() else reply
        finally:
            self._calls.remove(context)
            if not (self._is_serving or self._calls):
                self._stopped.set()

    def _handle(self, handler: Any, request: Request, context: Context) -> Reply:
        message = convert(handler.request_deserializer, request.data)
        try:
            response = handler.unary_unary(message, context)
        except Exception as error:
            return context.failure(error, is_aio=False)
        try:
            return context.reply(handler, response)
        except Exception as error:
            raise HandlerError(
                Reply(StatusCode.INTERNAL, "Failed to serialize response!")
            ) from error

    def stop(self, grace: float | None) -> threading.Event:
        def stop_after_grace() -> None:
            self._stopped.wait(grace)
            self._stopped.set()

        self._is_serving = False
        if self._calls and grace:
            threading.Thread(target=stop_after_grace).start()
        else:
            self._stopped.set()
        return self._stopped

    def wait_for_termination(self, timeout: float | None = None) -> bool:
        return not self._stopped.wait(timeout)


class AioServer(_Server):
    def __init__(self, migration_thread_pool: Any = None, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._pool = migration_thread_pool
        self._stopped = asyncio.Event()

    async def start(self) -> None:
        self._is_serving = True
        rpc.serve(_dispatch)

    async def answer(self, handler: Any, request: Request) -> Reply:
        self._calls.append(call := asyncio.current_task())
        try:
            async with asyncio.timeout(request.timeout):
                return await self._handle(handler, request)
        except TimeoutError:
            return EXPIRED
        except asyncio.CancelledError:
            return UNAVAILABLE
        finally:
            self._calls.remove(call)

    async def _handle(self, handler: Any, request: Request) -> Reply:
        method, is_async = handler.unary_unary, inspect.iscoroutinefunction(handler.unary_unary)
        context = AioContext(request) if is_async else Context(request)
        if not is_async:
            method = partial(asyncio.get_running_loop().run_in_executor, self._pool, method)
        try:
            message = convert(handler.request_deserializer, request.data)
            return context.reply(handler, await method(message, context))
        except Exception as error:
            return context.failure(error, is_aio=True)

    async def stop(self, grace: float | None) -> None:
        self._is_serving = False
        if self._calls and grace:
            await asyncio.wait(self._calls, timeout=grace)
        for call in self._calls:
            call.cancel()
        self._stopped.set()

    async def wait_for_termination(self, timeout: float | None = None) -> bool:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._stopped.wait(), timeout)
        return not self._stopped.is_set()
