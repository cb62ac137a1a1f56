"""Link: the behaviour of a connection in a simulation, and profiles of typical networks.

A link treats each message independently: it may be delayed, lost, duplicated, reordered or
corrupted. A simulation draws all of this from the link's own random stream. A search is untimed and
ignores links.
"""

from __future__ import annotations

from dataclasses import dataclass, fields, replace
from math import isfinite
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.latency import (
    NS_PER_S,
    Latency,
    constant,
    exponential,
    lognormal,
    nanoseconds,
    percentiles,
    uniform_latency,
)

_PROBABILITIES = ("loss", "duplicate", "reorder", "corrupt")


@explained
@dataclass(frozen=True)
class Link:
    """One direction of a connection between two nodes in a simulation. A search ignores links.

    Attributes:
        latency: The travel time of a message.
        jitter: An extra delay that is added to each message.
        loss: The probability that a message is lost.
        duplicate: The probability that a message arrives twice. The copy has its own latency.
        reorder: The probability that a message is held back by an extra delay.
        reorder_by: That extra delay. The default is `latency`.
        corrupt: The probability that a message is corrupted. The receiver detects this and drops
            the message, which is counted separately from `loss`.
        bandwidth_bytes_per_s: The bandwidth, or None for unlimited. Messages queue behind those
            sent earlier.
        message_bytes: The size that is assumed for every message.
        name: A name for reports and error messages.

    Raises:
        ScenarioError: If a probability, a latency or a size is invalid.
    """

    latency: Latency
    jitter: Latency | None = None
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    reorder_by: Latency | None = None
    corrupt: float = 0.0
    bandwidth_bytes_per_s: float | None = None
    message_bytes: int = 256
    name: str = "link"

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or not self.name:
            raise ScenarioError(f"Link(name={self.name!r}): the name must be a non-empty string")
        where = f"Link {self.name!r}"
        for field in ("latency", "jitter", "reorder_by"):
            value = getattr(self, field)
            if not isinstance(value, Latency) and (value is not None or field == "latency"):
                seconds = value if isinstance(value, int | float) else 0.01
                raise ScenarioError(
                    f"{where}: {field}={value!r} is not a latency; write "
                    f"{field}=constant({seconds})"
                )
        for field in _PROBABILITIES:
            check_probability(getattr(self, field), f"{where}: {field}")
        rate = self.bandwidth_bytes_per_s
        if rate is not None and not (_is_number(rate) and rate > 0):
            raise ScenarioError(
                f"{where}: bandwidth_bytes_per_s={rate!r} is not a rate; write a number above 0, "
                "or None for unlimited"
            )
        size = self.message_bytes
        if not isinstance(size, int) or isinstance(size, bool) or size < 0:
            raise ScenarioError(
                f"{where}: message_bytes={size!r}; write a whole number such as 256"
            )

    @property
    def held_back(self) -> Latency:
        """The extra delay of a reordered message: `reorder_by`, or else `latency`."""
        return self.latency if self.reorder_by is None else self.reorder_by

    @property
    def occupied_ns(self) -> int:
        """The nanoseconds for which one message occupies the link; 0 without a bandwidth limit."""
        rate = self.bandwidth_bytes_per_s
        return 0 if rate is None else round(self.message_bytes * NS_PER_S / rate)

    def with_(self, **changes: Any) -> Link:
        """Return a copy with some fields changed: `datacenter_network().with_(loss=0.1)`."""
        known = [field.name for field in fields(self)]
        for name in changes:
            if name not in known:
                raise ScenarioError(f"a Link has no field {name!r}; it has {', '.join(known)}")
        return replace(self, **changes)


def check_probability(value: object, what: str) -> None:
    """Raise `ScenarioError` unless `value` is a number from 0 to 1."""
    if not _is_number(value) or not 0 <= value <= 1:  # type: ignore[operator]
        raise ScenarioError(f"{what}={value!r} is not a probability; write a number from 0 to 1")


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and isfinite(value)


# A message from a node to itself never leaves the machine.
LOOPBACK = Link(constant(0), name="loopback")


def local_network(name: str = "local") -> Link:
    """Return a link through one switch: 0.1 to 0.5 ms, no loss, 1 Gbit/s."""
    # A round trip in one building is put at 0.5 ms in Dean's "Numbers everyone should know" (2009);
    # half of it is one way.
    return Link(uniform_latency(0.000_1, 0.000_5), bandwidth_bytes_per_s=125_000_000, name=name)


def datacenter_network(name: str = "datacenter") -> Link:
    """Return a link within a datacenter: median 0.13 ms, p99 0.67 ms, 0.0076% loss, 10 Gbit/s."""
    # Guo et al., "Pingmesh", SIGCOMM 2015, section 4.1: round trips between pods of 0.268 ms at the
    # median, 1.34 ms at 99 %, 23.35 ms at 99.9 %; 7.6 of 100,000 packets dropped. One way is half.
    latency = percentiles({0: 0.000_05, 50: 0.000_134, 99: 0.000_67, 99.9: 0.011_7})
    return Link(latency, loss=0.000_076, bandwidth_bytes_per_s=1_250_000_000, name=name)


def cross_region_network(name: str = "cross-region") -> Link:
    """Return a link between cloud regions: 42 ms plus 2 ms mean jitter, 0.01% loss, 1 Gbit/s."""
    # Bailis et al., "Highly Available Transactions", VLDB 2014, table 1: mean round trips between
    # regions of 22 to 363 ms, California to Virginia 84.5 ms. One way is half.
    jitter = exponential(0.002)
    return Link(constant(0.042), jitter, loss=0.000_1, bandwidth_bytes_per_s=125_000_000, name=name)


def internet_network(name: str = "internet") -> Link:
    """Return a link over the public internet: at least 30 ms, median 40 ms, 100 Mbit/s.

    It loses and reorders 0.1% of messages each, and duplicates and corrupts 0.01% each.
    """
    # ITU-T Y.1541, class 0: mean transfer delay at most 100 ms, 99.9 % of packets within 50 ms of
    # the fastest, loss at most 1 in 1,000, errors at most 1 in 10,000.
    latency = lognormal(0.04, 0.8, minimum=0.03)
    return Link(
        latency,
        loss=0.001,
        duplicate=0.000_1,
        reorder=0.001,
        corrupt=0.000_1,
        bandwidth_bytes_per_s=12_500_000,
        name=name,
    )


def satellite_network(name: str = "satellite") -> Link:
    """Return a geostationary satellite link: 260 ms plus 10 ms mean jitter, 0.5% loss, 3 Mbit/s."""
    # ITU-T G.114, annex A: 260 ms between earth stations over a satellite at 36,000 km. The loss
    # stands for fading by rain.
    return Link(
        constant(0.26), exponential(0.01), loss=0.005, bandwidth_bytes_per_s=375_000, name=name
    )


def mobile_3g_network(name: str = "3g") -> Link:
    """Return a 3G link: 150 ms plus 30 ms mean jitter, 1% loss, 1.6 Mbit/s."""
    # WebPageTest's profile "Mobile 3G": a round trip of 300 ms, 1.6 Mbit/s down. The loss and the
    # jitter, which it leaves out, stand for a moving phone.
    return Link(
        constant(0.15), exponential(0.03), loss=0.01, bandwidth_bytes_per_s=200_000, name=name
    )


def mobile_4g_network(name: str = "4g") -> Link:
    """Return an LTE link: 35 ms plus 10 ms mean jitter, 0.5% loss, 12 Mbit/s."""
    # WebPageTest's profile "LTE": a round trip of 70 ms, 12 Mbit/s down; near the medians in Huang
    # et al., "A Close Examination of Performance and Power Characteristics of 4G LTE Networks",
    # MobiSys 2012. Loss and jitter as for 3G, milder.
    return Link(
        constant(0.035), exponential(0.01), loss=0.005, bandwidth_bytes_per_s=1_500_000, name=name
    )


@explained
def lossy_network(rate: float, name: str = "lossy") -> Link:
    """Return a `local_network` link that loses each message with probability `rate`."""
    return local_network(name).with_(loss=rate)


def slow_network(seconds: float, name: str = "slow") -> Link:
    """Return a link whose latency is uniform between 0.5 and 1.5 times `seconds`."""
    nanoseconds(seconds, f"slow_network({seconds!r})")
    return Link(uniform_latency(seconds / 2, seconds * 1.5), name=name)
