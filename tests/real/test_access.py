"""`spawn` is closed by default. No test here enters a block with an address outside loopback."""

import asyncio
import re
import shlex
import shutil
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from happysim import Node, SpawnError, TimedOut, World, durable, remote, spawn, tcp

OUTSIDE = [
    "0.0.0.0:7001",
    "0:7001",
    "[]:7001",
    "[::]:7001",
    ":::7001",
    "192.0.2.1:7001",
    "[2001:db8::1]:7001",
    "[::ffff:192.0.2.1]:7001",
    "[::ffff:0.0.0.0]:7001",
    "store.invalid:7001",
    "localhost.invalid:7001",
    "127.0.0.1.invalid:7001",
    ("0.0.0.0", 0),
    ["::", "7001"],
]
LOOPBACK = ["127.0.0.1:0", "127.8.9.10:0", "[::1]:0", "[::ffff:127.0.0.1]:0", "LocalHost:0"]


class Store(Node):
    value: int = durable(0)

    @remote
    def swap(self, host, value):
        old = self.value
        self.value = value
        return old


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """A data folder that must not be created, in a test that may not use the network."""

    def forbidden(*arguments, **keywords):
        pytest.fail("the network was used")

    for name in ("socket", "getaddrinfo", "gethostbyname"):
        monkeypatch.setattr(socket, name, forbidden)
    yield tmp_path / "data"
    assert not list(tmp_path.iterdir())


def contexts():
    listening = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    listening.verify_mode = ssl.CERT_REQUIRED
    return listening, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@pytest.mark.parametrize("address", OUTSIDE, ids=str)
def test_an_address_outside_loopback_needs_tls_or_its_refusal(address, folder):
    options = {"addresses": {"a": address}, "folder": folder}
    with pytest.raises(SpawnError, match=r"of a is not localhost .* tls=False"):
        spawn(Store("a"), **options)
    with pytest.raises(SpawnError, match="tls=False"):
        spawn(Store("a"), anyone_may_connect=True, **options)
    plain = spawn(Store("a"), tls=False, **options)
    assert plain.addresses == spawn(Store("a"), tls=contexts(), **options).addresses


@pytest.mark.parametrize("address", ["", ":7001", ("", 7001), (None, 7001)], ids=str)
def test_an_address_without_a_host_is_invalid(address, folder):
    with pytest.raises(SpawnError, match='write "host:port"'):
        spawn(Store("a"), addresses={"a": address}, folder=folder)


@pytest.mark.parametrize("only", ["a", []])
def test_an_address_that_is_only_connected_to_counts_too(only, folder):
    world = World.of(Store("a"), Store("b"), network=tcp())
    addresses = {"a": "127.0.0.1:7001", "b": "192.0.2.1:7001"}
    with pytest.raises(SpawnError, match=r"'192\.0\.2\.1' of b"):
        spawn(world, addresses=addresses, only=only, folder=folder)


@pytest.mark.parametrize("address", LOOPBACK)
def test_loopback_needs_no_tls(address, folder):
    nodes = spawn(Store("a"), addresses={"a": address}, folder=folder)
    assert nodes.addresses["a"][0] in address


@pytest.mark.parametrize(
    ("side", "setting", "value", "said"),
    [
        (0, "verify_mode", ssl.CERT_NONE, "listening context .* requires no certificate"),
        (0, "verify_mode", ssl.CERT_OPTIONAL, "listening context .* requires no certificate"),
        (0, "post_handshake_auth", True, "listening context .* post_handshake_auth"),
        (1, "verify_mode", ssl.CERT_NONE, "connecting context .* verifies no certificate"),
    ],
)
def test_a_context_must_verify_the_other_side(side, setting, value, said, folder):
    tls = contexts()
    tls[side].check_hostname = False
    setattr(tls[side], setting, value)
    with pytest.raises(SpawnError, match=f"{said}.*anyone_may_connect=True"):
        spawn(Store("a"), tls=tls, folder=folder)
    assert "a" in spawn(Store("a"), tls=tls, folder=folder, anyone_may_connect=True).addresses


def test_swapped_contexts_are_named(folder):
    with pytest.raises(SpawnError, match=r"the contexts of tls= are swapped"):
        spawn(Store("a"), tls=contexts()[::-1], folder=folder)


def test_a_client_does_not_use_its_listening_context(folder):
    unused = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    addresses = {"a": ("127.0.0.1", 7001)}
    client = spawn(Store("a"), addresses=addresses, only=[], tls=(unused, contexts()[1]))
    assert client.addresses == addresses


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"tls": 0}, "write tls="),
        ({"tls": ()}, "write tls="),
        ({"tls": contexts()[::-1]}, "write tls="),
        ({"anyone_may_connect": "no"}, "True or False"),
    ],
)
def test_a_value_of_another_kind_opens_nothing(options, said, folder):
    with pytest.raises(SpawnError, match=said):
        spawn(Store("a"), folder=folder, **options)


async def swap_as_client(nodes, tls, timeout):
    async with spawn(Store("a"), addresses=nodes.addresses, only=[], tls=tls) as client:
        return await client.call("a", Store.swap(7), timeout=timeout)


def test_anyone_may_connect_lets_a_client_without_a_certificate_in(tmp_path):
    authority = pytest.importorskip("trustme").CA()
    listening, connecting = tls = contexts()
    listening.verify_mode = ssl.CERT_NONE
    authority.issue_cert("127.0.0.1").configure_cert(listening)
    authority.configure_trust(connecting)

    async def main():
        async with spawn(Store("a"), folder=tmp_path, tls=tls, anyone_may_connect=True) as nodes:
            return await swap_as_client(nodes, tls, timeout=60)

    assert asyncio.run(main()) == 0


def has_openssl_3():
    if shutil.which("openssl") is None:
        return False
    version = subprocess.check_output(["openssl", "version"], text=True)
    return re.match(r"OpenSSL [3-9]", version) is not None


def test_the_setup_in_the_manual_admits_only_its_own_certificates(tmp_path, monkeypatch):
    if not has_openssl_3():
        pytest.skip("needs OpenSSL 3")
    page = Path(__file__).parents[2] / "docs" / "spawn.md"
    section = page.read_text(encoding="utf-8").partition("## Between machines")[2]
    commands, code = re.findall(r"(?s)```\w+\n(.*?)```", section)[:2]
    monkeypatch.chdir(tmp_path)
    for command in commands.replace("\\\n", "").splitlines():
        on_loopback = command.removeprefix("$ ").replace("10.0.0.1", "127.0.0.1")
        subprocess.run(shlex.split(on_loopback), check=True, capture_output=True)
    manual = {}
    exec(code, manual)
    tls = manual["contexts"]("n1")
    stranger = tls[0], ssl.create_default_context(cafile="authority.pem")

    async def main():
        async with spawn(Store("a"), folder="data", tls=tls) as nodes:
            assert await swap_as_client(nodes, stranger, timeout=0.2) == TimedOut()
            assert await swap_as_client(nodes, tls, timeout=60) == 0

    asyncio.run(main())
