"""A gRPC client retries a deposit whose deadline has passed, and the bank applies it twice.

The server uses `grpc` and the client `grpc.aio`. This needs `grpcio` and `grpcio-tools`.
"""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import grpc_transport

from happysim import Faults, World, always, must_break, program

grpc_transport.install()
# The modules bank_pb2 and bank_pb2_grpc, as protoc generates them.
generated: Any = grpc.protos_and_services("bank.proto")
messages, services = generated


class Bank:
    def __init__(self, checks_ids: bool) -> None:
        self.checks_ids, self.balance, self.applied = checks_ids, 0, set[str]()

    def Deposit(self, payment: Any, context: grpc.ServicerContext) -> Any:
        if not (self.checks_ids and payment.id in self.applied):
            self.applied.add(payment.id)
            self.balance += payment.amount
        return messages.Receipt(balance=self.balance)

    def run(self) -> None:
        server = grpc.server(ThreadPoolExecutor(max_workers=1))
        services.add_BankServicer_to_server(self, server)
        server.add_insecure_port("[::]:50051")
        server.start()
        server.wait_for_termination()


async def deposit() -> None:
    async with grpc.aio.insecure_channel("bank:50051") as channel:
        stub = services.BankStub(channel)
        for _ in range(2):
            try:
                await stub.Deposit(messages.Payment(id="rent", amount=10), timeout=1)
                return
            except grpc.aio.AioRpcError as error:
                if error.code() != grpc.StatusCode.DEADLINE_EXCEEDED:
                    raise


def bank(checks_ids: bool = True) -> World:
    # Its one worker has no rival. With preemptions, the runs would be too many for a proof.
    server = program("bank", Bank(checks_ids), daemon=True, preemptions=0)
    # The transport draws a UUID for each request, and only compares those.
    return World.of(server, program("ann", deposit), faults=Faults(drops=1), allows=["chance"])


@always(bank)
def deposited_once(world: World) -> bool:
    return bool(world["bank"].app.balance <= 10)


deposited_twice = must_break(deposited_once.over(bank, checks_ids=False))
