"""A built-in specification takes the parameters of a remote method by their names."""

import pytest

from happysim import (
    Node,
    PropertyError,
    Script,
    World,
    call,
    check,
    consistent,
    linearizable,
    remote,
)
from happysim.objects import (
    Acquire,
    Append,
    Cas,
    CasRegister,
    Enqueue,
    KeyValue,
    Lock,
    Put,
    PutIf,
    Queue,
)
from happysim.spec.objects import UnknownOperation
from happysim.spec.remote_operations import as_operation


def operation_of(model, *signatures):
    """Return the operation of the first of a class's methods, if each argument is its own name."""
    namespace = {"Node": Node, "remote": remote}
    methods = (text.replace("(", "(self, host, ") for text in signatures)
    body = "".join(f"    @remote\n    def {method}: ...\n" for method in methods)
    exec(f"class Server(Node):\n{body}", namespace)
    name, _, rest = signatures[0].removesuffix(")").partition("(")
    parameters = [word for word in rest.split(", ") if word != "*"]
    request = getattr(namespace["Server"], name)(**{word: word for word in parameters})
    return as_operation(request, model)


@pytest.mark.parametrize(
    ("model", "signatures", "operation"),
    [
        (KeyValue(), ["put(value, key)"], Put("key", "value")),
        (KeyValue(), ["set(*, v, k)"], Put("k", "v")),
        (KeyValue(), ["put(v, k)", "get(key)"], Put("k", "v")),
        (KeyValue(), ["append(data, topic)", "get(topic)"], Append("topic", "data")),
        (KeyValue(), ["put_if(key, new, expected)"], PutIf("key", "expected", "new")),
        (CasRegister(), ["cas(to, from_)"], Cas("from_", "to")),
        (CasRegister(), ["cas(to_value, from_value)"], Cas("from_value", "to_value")),
        (KeyValue(), ["cas(old, new, key)"], PutIf("key", "old", "new")),
        (CasRegister(), ["cas(new_value, old_value)"], Cas("old_value", "new_value")),
        (Queue(), ["enqueue(item, queue)"], Enqueue("item", "queue")),
        (Queue(), ["put(job, topic)", "get(topic)"], Enqueue("job", "topic")),
        (Queue(), ["enqueue(job, queue)", "dequeue(queue_name)"], Enqueue("job", "queue")),
        (Queue(), ["enqueue(message, QueueUrl)"], Enqueue("message", "QueueUrl")),
        (CasRegister(), ["cas(newValue, expectedValue)"], Cas("expectedValue", "newValue")),
    ],
)
def test_names_come_before_positions(model, signatures, operation):
    assert operation_of(model, *signatures) == operation


@pytest.mark.parametrize(
    ("model", "signatures", "operation"),
    [
        (KeyValue(), ["put(key, x)", "get(name)"], Put("key", "x")),
        (KeyValue(), ["put(user, key)", "get(user)"], Put("user", "key")),
        (KeyValue(), ["put(value, count)", "get(value)"], Put("value", "count")),
        (KeyValue(), ["put_if(key, expected, value)"], PutIf("key", "expected", "value")),
        (KeyValue(), ["put(item, count)", "get(item)"], Put("item", "count")),
        (KeyValue(), ["put(item, value)"], Put("item", "value")),
        (CasRegister(), ["cas(current, new)"], Cas("current", "new")),
        (Queue(), ["enqueue(topic, x)"], Enqueue("x", "topic")),
        (Queue(), ["enqueue(queue, job)"], Enqueue("job", "queue")),
        (Queue(), ["enqueue(job, key)"], Enqueue("job", "key")),
        (Queue(), ["enqueue(key)"], Enqueue("key")),
        (Lock(), ["acquire(resource)"], Acquire("resource")),
        (Lock(), ["acquire(lock_id)"], Acquire("lock_id")),
    ],
)
def test_the_usual_order_counts_if_a_name_confirms_it(model, signatures, operation):
    assert operation_of(model, *signatures) == operation


@pytest.mark.parametrize(
    ("model", "signatures", "remedy"),
    [
        (KeyValue(), ["put(a, b)"], "put(key, value)"),
        (KeyValue(), ["put(blob, digest)", "get(d)"], "put(key, value)"),
        (KeyValue(), ["put(path, name)", "get(name)"], "put(key, value)"),
        (KeyValue(), ["put(user, key)", "get(name)"], "put(key, value)"),
        (KeyValue(), ["put(key, owner)", "get(owner)"], "put(key, value)"),
        (CasRegister(), ["cas(value, to_compare)"], "cas(expect, update)"),
        (KeyValue(), ["put(v, color)", "get(vertex)"], "put(key, value)"),
        (KeyValue(), ["put(data, count)", "get(d)"], "put(key, value)"),
        (KeyValue(), ["put_if(key, a, b)"], "put_if(key, expect, update)"),
        (CasRegister(), ["cas(value, other)"], "cas(expect, update)"),
        (CasRegister(), ["cas(value, expected)"], "cas(expect, update)"),
        (Queue(), ["enqueue(topic, key)", "dequeue(t)"], "enqueue(key, value)"),
        (Queue(), ["enqueue(path, queue)"], "enqueue(key, value)"),
    ],
)
def test_it_is_an_error_if_the_names_leave_the_order_in_doubt(model, signatures, remedy):
    with pytest.raises(UnknownOperation, match="which parameter is which") as error:
        operation_of(model, *signatures)
    assert remedy in str(error.value)


@pytest.mark.parametrize(
    ("model", "signature"),
    [
        (Lock(), "acquire(pid)"),
        (Lock(), "acquire(worker_name)"),
        (Lock(), "release(request_id)"),
        (Lock(), "acquire(name)"),
        (Lock(), "acquire(key, ttl)"),
        (Lock(), "acquire(owner)"),
        (Lock(), "release(key, token)"),
        (Queue(), "enqueue(client, item)"),
        (Queue(), "enqueue(item, priority)"),
        (Queue(), "dequeue(client)"),
    ],
)
def test_no_parameter_selects_a_queue_or_a_lock_unless_its_name_says_so(model, signature):
    with pytest.raises(UnknownOperation, match=r"\[key\].*call it `key`"):
        operation_of(model, signature)


def test_an_error_says_what_to_do_about_an_owner_or_an_option():
    with pytest.raises(UnknownOperation, match=r"the calling client is the owner"):
        operation_of(Lock(), "release(key, session)")
    with pytest.raises(UnknownOperation, match="omit any other parameter"):
        operation_of(KeyValue(), "put(key, value, lease)")


def test_a_swap_whose_result_is_not_a_bool_is_an_error():
    class Silent(Node):
        @remote
        def cas(self, host, old, new): ...

    def swap():
        yield call("cell", Silent.cas(None, 1))

    with pytest.raises(PropertyError, match="return True or False"):
        check(linearizable(lambda: World.of(Silent("cell"), Script("c", swap)), CasRegister()))


class Store(Node):
    table: dict = {}

    @remote
    def put(self, host, value, key):
        self.table[key] = value

    @remote
    def get(self, host, key):
        return self.table.get(key)


class User(Node, client=True):
    source: str

    async def on_start(self, host):
        await host.call("a", Store.put("v", "x"))
        await host.call(self.source, Store.get("x"))


def user(source):
    yield call("a", Store.put("v", "x"))
    yield call(source, Store.get("x"))


@pytest.mark.parametrize("source", ["a", "b"])
@pytest.mark.parametrize("is_script", [False, True])
def test_only_a_stale_read_of_such_a_store_fails(source, is_script):
    def stores():
        client = Script("u", user, source) if is_script else User("u", source)
        return World.of(Store("a"), Store("b"), client)

    assert check(linearizable(stores, KeyValue())).holds == (source == "a")
    assert check(consistent(stores, KeyValue(), "sequential")).holds == (source == "a")


class OneLock(Node):
    is_held: bool = False

    @remote
    def acquire(self, host, key):
        was_free = not self.is_held
        self.is_held = True
        return was_free


def locker(name):
    yield call("lock", OneLock.acquire(name))


def lockers(first, second):
    return World.of(OneLock("lock"), Script("c", locker, first), Script("d", locker, second))


def test_a_server_that_has_one_lock_for_all_keys_fails():
    assert check(linearizable(lockers, Lock(), first="x", second="x")).holds
    assert check(linearizable(lockers, Lock(), first="x", second="y")).broken


@pytest.mark.parametrize("result", [None, 1])
def test_a_lock_whose_result_is_not_a_bool_is_an_error(result):
    class WithToken(OneLock):
        def acquire(self, host, key):
            return result

    def alone():
        return World.of(WithToken("lock"), Script("c", locker, "x"))

    with pytest.raises(PropertyError, match="return True or False"):
        check(linearizable(alone, Lock()))
