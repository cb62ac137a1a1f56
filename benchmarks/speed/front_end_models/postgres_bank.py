"""Two programs that deposit on a private PostgreSQL server. `SIZE` adds scenarios."""

import psycopg

from happysim import World, postgres_server, program, quiescent

SIZE = 1
SCHEMA = "create table account (balance int); insert into account values (0)"


def bank(amount):
    def deposit():
        with psycopg.connect("host=db") as db:
            db.execute("update account set balance = balance + %s", [amount])

    db = postgres_server("db", setup=SCHEMA)
    return World.of(db, program("ann", deposit), program("bob", deposit))


def counts_both(amount):
    def both_count(world):
        return world["db"].query("select balance from account") == [(2 * amount,)]

    return quiescent(bank, amount=amount)(both_count)


for number in range(1, SIZE + 1):
    globals()[f"both_count_{number}"] = counts_both(number)
