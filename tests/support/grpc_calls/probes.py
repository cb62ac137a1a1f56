"""Makes the same calls on real gRPC or on the example's transport, and prints the outcomes as JSON.

Usage: python probes.py real|emulated|uncovered|faulty|diagram|rejected

It has its own process, because gRPC's threads would keep later tests from forking.
"""

import asyncio
import json
import logging
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
import grpc_transport
from google.protobuf.text_format import MessageToString
from grpc import StatusCode

from happysim import (
    Faults,
    ProgramError,
    World,
    always,
    check,
    no_deadlock,
    program,
    show,
    simulate,
)

messages, services = grpc.protos_and_services("probe.proto")
Order, Answer = messages.Order, messages.Answer
DIRECT = [("grpc.enable_http_proxy", 0)]
ACTIONS = [
    "echo",
    "abort",
    "set_code",
    "code_alone",
    "raise",
    "code_and_raise",
    "none",
    "metadata",
    "no_deadline",
]
# A handler that is told to hang waits this long at most. No test waits for it.
LONG = 15


class Blocking(services.ProbeServicer):
    def __init__(self):
        self.entered, self.released = threading.Event(), threading.Event()
        self.handled, self.running, self.most_running = [], 0, 0

    def Run(self, order, context):
        if order.action == "abort":
            context.abort(StatusCode.NOT_FOUND, "no such key")
        if order.action == "hang":
            self.entered.set()
            self.released.wait(LONG)
        self.running += 1
        self.most_running = max(self.most_running, self.running)
        time.sleep(order.seconds)
        self.running -= 1
        return self.answer(order, context)

    def answer(self, order, context):
        self.handled.append(order.action)
        if order.action in ("set_code", "code_alone", "code_and_raise"):
            context.set_code(StatusCode.FAILED_PRECONDITION)
        if order.action == "set_code":
            context.set_details("not the leader")
        if order.action in ("raise", "code_and_raise"):
            raise ValueError("boom")
        if order.action == "none":
            return None
        if order.action == "metadata":
            return Answer(text=dict(context.invocation_metadata())["token"])
        if order.action == "no_deadline":
            left = context.time_remaining()  # `grpc` gives a huge number, and `grpc.aio` None.
            return Answer(text="None" if left is None else str(left > 1e9))
        if order.action == "deadline":
            return Answer(granted=10 < context.time_remaining() < 31)
        return Answer(text=order.action, orders=[order], colours={"b": 1, "a": 0})


class Awaiting(Blocking):
    async def Run(self, order, context):
        if order.action == "abort":
            await context.abort(StatusCode.NOT_FOUND, "no such key")
        if order.action == "hang":
            self.entered.set()
            try:
                await asyncio.sleep(LONG)
            except asyncio.CancelledError:
                self.released.set()
                raise
        await asyncio.sleep(order.seconds)
        return self.answer(order, context)


def outcome(function, *args, **kwargs):
    try:
        return MessageToString(function(*args, **kwargs), as_one_line=True)
    except grpc.RpcError as error:
        return status(error)


async def awaited(call):
    try:
        return MessageToString(await call, as_one_line=True)
    except grpc.aio.AioRpcError as error:
        return status(error)


def status(error):
    is_of_network = error.code() in (StatusCode.UNAVAILABLE, StatusCode.DEADLINE_EXCEEDED)
    return error.code().name if is_of_network else f"{error.code().name}: {error.details()}"


def serving(servicer, server):
    services.add_ProbeServicer_to_server(servicer, server)
    return server, f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"


def blocking():
    server, target = serving(servicer := Blocking(), grpc.server(ThreadPoolExecutor(1)))
    server.start()
    with grpc.insecure_channel(target, DIRECT) as channel:
        run, token = services.ProbeStub(channel).Run, [("token", "t1")]
        found = {each: outcome(run, Order(action=each), metadata=token) for each in ACTIONS}
        found["deadline"] = outcome(run, Order(action="deadline"), 30)
        found["inherited"] = outcome(services.ProbeStub(channel).Inherited, Order())
        found["absent"] = outcome(services.AbsentStub(channel).Run, Order())
        found["expired"] = outcome(run, Order(action="expired"), timeout=-1)
        found["late"] = outcome(run, Order(action="hang"), timeout=0.3)
        queued = run.future(Order(action="abort"))
        servicer.released.set()
        found["future"] = [outcome(queued.result), queued.code().name, queued.done()]
        calls = [run.future(Order(seconds=0.02)) for _ in range(3)]
        found["pool"] = [[each.code().name for each in calls], servicer.most_running]
        found["still serves"] = server.wait_for_termination(0.01)

        servicer.entered.clear(), servicer.released.clear()
        draining = run.future(Order(action="hang"))
        servicer.entered.wait()
        try:
            draining.result(0.01)
        except grpc.FutureTimeoutError:
            found["future is late"] = draining.done()
        stopped = server.stop(LONG)
        found["stops at once"] = stopped.is_set()
        servicer.released.set()
        found["grace"] = [outcome(draining.result), stopped.wait(), server.wait_for_termination()]
        found["stopped"] = outcome(run, Order(), timeout=LONG)
    found["expired is handled"] = "expired" in servicer.handled
    return found


async def awaiting():
    server, target = serving(servicer := Awaiting(), grpc.aio.server())
    await server.start()
    async with grpc.aio.insecure_channel(target, DIRECT) as channel:
        run, token = services.ProbeStub(channel).Run, [("token", "t1")]
        found = {each: await awaited(run(Order(action=each), metadata=token)) for each in ACTIONS}
        found["deadline"] = await awaited(run(Order(action="deadline"), timeout=30))
        found["inherited"] = await awaited(services.ProbeStub(channel).Inherited(Order()))
        found["absent"] = await awaited(services.AbsentStub(channel).Run(Order()))
        found["late"] = await awaited(run(Order(action="hang"), timeout=0.3))
        await asyncio.sleep(0.2)
        found["late is cancelled"] = servicer.released.is_set() == servicer.entered.is_set()
        found["code"] = (await run(Order(action="abort")).code()).name
        found["gather"] = [
            each.text for each in await asyncio.gather(*(run(Order(action=each)) for each in "ab"))
        ]
        call = run(Order(seconds=LONG))
        found["cancel"] = [call.cancel(), (await call.code()).name, call.cancelled()]
        found["still serves"] = await server.wait_for_termination(0.01)

        servicer.entered.clear()
        cut_off = run(Order(action="hang"))
        while not servicer.entered.is_set():
            await asyncio.sleep(0.01)
        await server.stop(0.05)
        found["no grace"] = [await awaited(cut_off), await server.wait_for_termination()]
        found["stopped"] = await awaited(run(Order(), timeout=LONG))
    return found


def real():
    return {"grpc": blocking(), "grpc.aio": asyncio.run(awaiting())}


def emulated():
    def result(main):
        world = World.of(program("app", main, latency=(0, 0.001)))
        return simulate(world, until=60).world["app"].result

    grpc_transport.install(lambda target: "app")
    return {"grpc": result(blocking), "grpc.aio": result(awaiting)}


class Server(Awaiting):
    async def run(self):
        server = grpc.aio.server()
        services.add_ProbeServicer_to_server(self, server)
        server.add_insecure_port("[::]:50051")
        await server.start()
        await server.wait_for_termination()


def stub():
    return services.ProbeStub(grpc.insecure_channel("server:50051"))


def asks():
    return outcome(stub().Run, Order(action="echo"))


def pair(client=asks, **faults):
    server = program("server", Server(), daemon=True)
    return World.of(server, program("client", client), faults=Faults(**faults), allows=["chance"])


def verdict_or_error(scenario):
    try:
        return str(check(no_deadlock(scenario)))
    except ProgramError as error:
        return f"ProgramError: {error}"


def catches():
    with suppress(Exception):
        stub().Watch(Order())


def uncovered():
    grpc_transport.install()
    uses = {
        "stream": lambda: stub().Watch(Order()),
        "caught": catches,
        "TLS": lambda: grpc.secure_channel("server:50051", None),
        "interceptors": lambda: grpc.server(ThreadPoolExecutor(), interceptors=[print]),
        "with_call": lambda: stub().Run.with_call(Order()),
    }
    return {name: verdict_or_error(lambda use=use: pair(use)) for name, use in uses.items()}


def faulty():
    grpc_transport.install()
    seen = set()

    @always(lambda: pair(duplicates=1, drops=1))
    def handled_once(world):
        if world["client"].is_done:
            seen.add(world["client"].result.split()[0])
        return len(world["server"].app.handled) <= 1

    return [check(handled_once).holds, sorted(seen)]


def asks_twice():
    return asks(), outcome(stub().Run, Order(action="raise"))


def diagram():
    grpc_transport.install()
    return str(
        show(check(always(lambda: pair(asks_twice))(lambda world: not world["client"].is_done)))
    )


def rejected():
    client = program("client", lambda: grpc.insecure_channel("server.invalid:50051"))
    return verdict_or_error(lambda: World.of(client))


if __name__ == "__main__":
    logging.disable()  # gRPC logs the exceptions of handlers.
    json.dump(globals()[sys.argv[1]](), sys.stdout, indent=1)
