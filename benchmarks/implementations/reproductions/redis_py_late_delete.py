"""redis-py 2.10.6, without happysim: `Lock.release` deletes the lock of the next holder.

The request that deletes is delayed until the lease has ended. 3.0.1 has only one holder.
"""

import threading
import time

from private_redis import HOST, private_redis
from redis import StrictRedis
from redis.connection import Connection, ConnectionPool
from redis.exceptions import LockError
from redis.lock import Lock

LEASE = 2


class SlowDeletes(Connection):
    def send_command(self, *words):
        if words[0] in ("DEL", "EVALSHA"):
            time.sleep(2 * LEASE)
        super().send_command(*words)


def release(lock):
    try:
        lock.release()
    except LockError as error:
        print("ann's release raised:", error)


with private_redis() as port:
    slow = StrictRedis(connection_pool=ConnectionPool(SlowDeletes, host=HOST, port=port))
    ann = Lock(slow, "job", timeout=LEASE, thread_local=False)
    ann.acquire()
    releasing = threading.Thread(target=release, args=[ann])
    releasing.start()
    print("bob has the lock:", Lock(StrictRedis(HOST, port), "job", timeout=60).acquire())
    releasing.join()
    print("eve has it too:", Lock(StrictRedis(HOST, port), "job").acquire(blocking=False))
