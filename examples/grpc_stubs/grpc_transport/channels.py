"""The client's side: channels, and the methods of the stubs that are made from them."""

import asyncio
import threading
import uuid
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future
from functools import partial
from typing import Any, Self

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


class RpcError(Partial, grpc.RpcError):
    def code(self) -> StatusCode:
        return self.args[0].code

    def details(self) -> str:
        return str(self.args[0].details)


class _Method(Partial):
    """A unary method of a stub."""

    def __init__(
        self,
        channel: "_Channel",
        method: str,
        request_serializer: Any = None,
        response_deserializer: Any = None,
        _registered_method: bool = False,
    ) -> None:
        self.channel, self.path, self.name = channel, method, method.rpartition("/")[2]
        self.serializer, self.deserializer = request_serializer, response_deserializer

    def prepare(
        self,
        request: Any,
        timeout: float | None = None,
        metadata: Iterable[tuple[str, Any]] | None = None,
        credentials: Any = None,
        wait_for_ready: bool | None = None,
        compression: Any = None,
    ) -> Request:
        if credentials is not None:
            reject("TLS")
        pairs = tuple(Metadatum(*each) for each in metadata or ())
        data, port = convert(self.serializer, request), self.channel.port
        return Request(uuid.uuid4().hex, port, self.path, timeout, pairs, data, fields(request))

    def limit(self, request: Request) -> tuple[float, Reply]:
        """Return how long to wait for the reply to `request`, and the outcome if none comes."""
        if request.timeout is None:
            return self.channel.connection_timeout, UNAVAILABLE
        return request.timeout, EXPIRED


class Method(_Method):
    def __call__(self, request: Any, *args: Any, **options: Any) -> Any:
        return self._call(self.prepare(request, *args, **options))

    def future(self, request: Any, *args: Any, **options: Any) -> "CallFuture":
        future, prepared = CallFuture(), self.prepare(request, *args, **options)

        def run() -> None:
            try:
                future.set_result(self._call(prepared))
            except RpcError as error:
                future.set_exception(error)

        threading.Thread(target=run, name=self.name, daemon=True).start()
        return future

    def _call(self, request: Request) -> Any:
        reply = self._exchange(request)
        if reply.code is not StatusCode.OK:
            raise RpcError(reply)
        return convert(self.deserializer, reply.data)

    def _exchange(self, request: Request) -> Any:
        seconds, no_reply = self.limit(request)
        if seconds <= 0:
            return no_reply
        try:
            return rpc.call_sync(self.channel.program, self.name, request, timeout=seconds)
        except TimeoutError:
            return no_reply
        except HandlerError as error:
            return error.args[0]


class CallFuture(Partial, Future[Any]):
    def exception(self, timeout: float | None = None) -> Any:
        try:
            return super().exception(timeout)
        except TimeoutError:
            raise grpc.FutureTimeoutError from None

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def code(self) -> StatusCode:
        return error.code() if (error := self.exception()) else StatusCode.OK

    def cancel(self) -> bool:
        return False  # gRPC's interface lets an attempt to cancel fail.


class AioMethod(_Method):
    def __call__(self, request: Any, **options: Any) -> "AioCall":
        return AioCall(asyncio.create_task(self._exchange(self.prepare(request, **options))), self)

    async def _exchange(self, request: Request) -> Any:
        seconds, no_reply = self.limit(request)
        if seconds <= 0:
            return no_reply
        try:
            return await rpc.call(self.channel.program, self.name, request, timeout=seconds)
        except TimeoutError:
            return no_reply
        except HandlerError as error:
            return error.args[0]


class AioCall(Partial):
    """A call that has started, whether or not it is awaited."""

    def __init__(self, task: asyncio.Task[Reply], method: AioMethod) -> None:
        self._task, self._method = task, method
        self.cancel, self.cancelled, self.done = task.cancel, task.cancelled, task.done

    def __await__(self) -> Generator[Any, None, Any]:
        reply = yield from self._task.__await__()
        if reply.code is not StatusCode.OK:
            empty = grpc.aio.Metadata()
            raise grpc.aio.AioRpcError(reply.code, empty, empty, reply.details)
        return convert(self._method.deserializer, reply.data)

    async def code(self) -> StatusCode:
        await asyncio.wait([self._task])
        return StatusCode.CANCELLED if self.cancelled() else self._task.result().code


class _Channel(Partial):
    method_class: type[_Method]

    def __init__(
        self,
        program_at: Callable[[str], str],
        connection_timeout: float,
        target: str,
        options: Iterable[tuple[str, Any]] | None = None,
        compression: Any = None,
        interceptors: Any = None,
    ) -> None:
        if interceptors:
            reject("interceptors")
        if "retryPolicy" in dict(options or ()).get("grpc.service_config", ""):
            reject("retry policies")
        self.program, self.port = program_at(target), target.rpartition(":")[2]
        self.connection_timeout = connection_timeout

    def unary_unary(self, *args: Any, **kwargs: Any) -> _Method:
        return self.method_class(self, *args, **kwargs)

    def unary_stream(self, method: str, *args: Any, **kwargs: Any) -> Any:
        """Let a stub have streaming methods, as long as they are not called."""
        return partial(reject, f"streams, such as {method}")

    stream_unary = stream_stream = unary_stream


class Channel(_Channel):
    method_class = Method

    def close(self) -> None:
        """Do nothing, because there is no connection."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


class AioChannel(_Channel):
    method_class = AioMethod

    async def close(self, grace: float | None = None) -> None:
        """Do nothing, because there is no connection."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()
