"""A queue that hands jobs to workers, and resends a job until it is done. `SIZE` adds states."""

from happysim import Faults, Node, World, durable, eventually, message, on, weakly_fair

SIZE = 1
JOBS = 3 if SIZE == 1 else 4
WORKERS = ("w1", "w2")


@message
class Job:
    number: int


@message
class Done:
    number: int


class Queue(Node):
    done: frozenset[int] = durable(frozenset())

    def on_start(self, host):
        for number in range(JOBS):
            if number not in self.done:
                host.send(WORKERS[number % len(WORKERS)], Job(number))

    @on(Done)
    def finish(self, host, sender, done):
        self.done |= {done.number}


class Worker(Node):
    handled: frozenset[int] = frozenset()

    @on(Job)
    def work(self, host, sender, job):
        self.handled |= {job.number}
        host.reply(Done(job.number))


def cluster():
    faults = Faults(crashes=2, crashable=["queue"], duplicates=1)
    return World.of(Queue("queue"), *map(Worker, WORKERS), faults=faults)


@eventually(cluster, fair=[weakly_fair("restart")])
def all_are_done(world):
    return len(world["queue"].done) == JOBS
