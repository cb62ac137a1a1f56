"""pyrate-limiter 4.6.0, without happysim: a `RedisBucket` admits more calls than its limit.

Its script counts only the entries up to the caller's own timestamp. So a request that arrives
after one with a later timestamp does not count that one. Here the processes simply race.
"""

from contextlib import ExitStack, nullcontext

from private_redis import HOST, forking, private_redis, process
from pyrate_limiter import Duration, Limiter, Rate, RedisBucket
from redis import Redis

CLIENTS, LIMIT, TRIALS = 6, 2, 100


def ask(port, name, start, turn, admitted):
    store = Redis(HOST, port)
    for trial in range(TRIALS):
        bucket = RedisBucket.init([Rate(LIMIT, Duration.MINUTE)], store, f"{name} {trial}")
        limiter = Limiter(bucket)
        start.wait()
        with turn:
            is_admitted = limiter.try_acquire("call", blocking=False)
        with admitted.get_lock():
            admitted[trial] += is_admitted


with private_redis() as port:
    for name, turn in (("one at a time", forking.Lock()), ("at once", nullcontext())):
        start, admitted = forking.Barrier(CLIENTS), forking.Array("i", TRIALS)
        with ExitStack() as stack:
            clients = [process(ask, port, name, start, turn, admitted) for _ in range(CLIENTS)]
            for client in list(map(stack.enter_context, clients)):
                client.join()
                assert client.exitcode == 0
        over = sum(count > LIMIT for count in admitted)
        print(f"{name}: {over} of {TRIALS} trials exceed {LIMIT}, at most {max(admitted)}")
