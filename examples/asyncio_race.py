"""A race condition in plain asyncio code: two withdrawals pass the same balance check.

It only happens if the second request arrives while the first one awaits the database.
"""

import asyncio
import sys

from happysim import World, always, check, program, show


class Account:
    def __init__(self) -> None:
        self.balance = 100
        self.lock = asyncio.Lock()

    async def withdraw(self, amount: int) -> None:
        if self.balance >= amount:
            await asyncio.sleep(0.01)  # a database write
            self.balance -= amount

    async def withdraw_with_lock(self, amount: int) -> None:
        async with self.lock:
            await self.withdraw(amount)


async def request(account: Account, use_lock: bool) -> None:
    await asyncio.to_thread(str.upper, "token")  # authentication, which takes a variable time
    await (account.withdraw_with_lock(80) if use_lock else account.withdraw(80))


async def two_requests(use_lock: bool) -> int:
    account = Account()
    await asyncio.gather(request(account, use_lock), request(account, use_lock))
    return account.balance


def bank(use_lock: bool = False) -> World:
    return World.of(program("bank", two_requests, use_lock))


@always(bank)
def never_overdrawn(world: World) -> bool | str:
    app = world["bank"]
    return not app.is_done or app.result >= 0 or f"the balance is {app.result}"


def main() -> None:
    racy = check(never_overdrawn)
    print("Without the lock:", show(racy), sep="\n")

    fixed = check(never_overdrawn.over(bank, use_lock=True))
    print("With the lock:", fixed)

    if not (racy.broken and fixed.holds):
        sys.exit("expected a counterexample without the lock, and none with it")


if __name__ == "__main__":
    main()
