"""Message latency distributions, each stored as a piecewise linear quantile function.

A delay is drawn by inverse transform sampling: the quantile function is applied to one number in
[0, 1). One class serves all distributions, which differ only in their breakpoints. Arguments are in
seconds, and results in integer nanoseconds.

A draw is the same on every machine. It uses only +, -, * and / on floats, which IEEE 754 defines
exactly, and the correctly rounded exp of `decimal`. The C library's exp and log are avoided,
because their last bits vary.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from decimal import Context, Decimal
from functools import cache, cached_property, lru_cache
from itertools import pairwise
from math import ceil, isfinite, pi, sqrt

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError

NS_PER_S = 1_000_000_000

# Breakpoints of the exponential lie at equal steps of its value, up to 12.5 means; those of the
# lognormal at equal steps of the underlying normal, up to 4.5 standard deviations. A chord then
# errs by at most step**2 / 8 (exponential, in means; lognormal, times sigma * (sigma + z)).
_EXPONENTIAL_STEPS, _EXPONENTIAL_MAX = 800, 12.5
_NORMAL_STEPS, _NORMAL_MAX = 450, 4.5
_SIGMA_MAX = 5
# A draw finds its piece by the leading bits of its number. A power of two, so that this is exact.
_BUCKETS = 4096
# The cache size. Each simulated run asks for the same few distributions, of about 150 KiB each.
_KEPT = 128
_DECIMAL = Context(prec=24)


@dataclass(frozen=True, repr=False)
class Latency:
    """A probability distribution of delays, stored as a piecewise linear quantile function.

    Create one with `constant`, `uniform_latency`, `exponential`, `lognormal` or `percentiles`,
    which take seconds. Samples are the same on every machine.

    Attributes:
        text: The call that created it.
        shares: The cumulative probability at each breakpoint, from 0.0 to 1.0.
        ns: The delay at each breakpoint, in nanoseconds.
    """

    text: str
    shares: tuple[float, ...]
    ns: tuple[int, ...]
    _slopes: tuple[float, ...] = field(init=False, compare=False)
    # For each linear piece: the probabilities at its ends, its first delay, and its slope. A dummy
    # entry at the front lets the result of bisect be used as the index.
    _pieces: tuple[tuple[float, float, int, float], ...] = field(init=False, compare=False)

    def __post_init__(self) -> None:
        pieces = zip(pairwise(self.ns), pairwise(self.shares), strict=True)
        slopes = [(high - low) / (right - left) for (low, high), (left, right) in pieces]
        object.__setattr__(self, "_slopes", tuple(slopes))
        lines = zip(self.shares, self.shares[1:], self.ns, slopes, strict=False)
        object.__setattr__(self, "_pieces", ((0.0, 0.0, 0, 0.0), *lines))

    def __repr__(self) -> str:
        return self.text

    @property
    def min_ns(self) -> int:
        """The shortest delay, in nanoseconds."""
        return self.ns[0]

    @property
    def max_ns(self) -> int:
        """The longest delay, in nanoseconds."""
        return self.ns[-1]

    @property
    def mean_ns(self) -> int:
        """The mean delay, in nanoseconds."""
        pieces = zip(pairwise(self.ns), pairwise(self.shares), strict=True)
        return round(
            sum((low + high) * (right - left) for (low, high), (left, right) in pieces) / 2
        )

    def ns_at(self, u: float) -> int:
        """Return the delay at the quantile `u` in [0, 1), in nanoseconds."""
        at = bisect_right(self.shares, u) - 1
        return self.ns[at] + int((u - self.shares[at]) * self._slopes[at])

    def sampler(self, random_float: Callable[[], float]) -> Callable[[], int]:
        """For the engine.

        Return a function that draws a delay: an optimized `ns_at(random_float())`.

        `random_float` returns numbers in [0, 1). It is not called for a constant delay.
        """
        shares, ns, slopes = self.shares, self.ns, self._slopes
        low = ns[0]
        if low == ns[-1]:
            return lambda: low
        if len(ns) == 2:
            slope = slopes[0]
            return lambda: low + int(random_float() * slope)

        pieces, buckets, count = self._pieces, self._buckets, _BUCKETS

        def draw() -> int:
            u = random_float()
            left, right, base, slope = buckets[int(u * count)]
            if u >= right:
                left, right, base, slope = pieces[bisect_right(shares, u)]
            return base + int((u - left) * slope)

        return draw

    @property
    def line(self) -> tuple[int, float] | None:
        """For the engine: `(minimum, slope)` in nanoseconds if the delay is uniform, or else None.

        A delay is then `minimum + slope * u` for `u` in [0, 1). A constant delay has the slope 0,
        and draws no random number.
        """
        return (self.ns[0], self._slopes[0]) if len(self.ns) == 2 else None

    @cached_property
    def _buckets(self) -> list[tuple[float, float, int, float]]:
        """A lookup table of the quantile function: its linear piece at each `i / _BUCKETS`."""
        found: list[tuple[float, float, int, float]] = []
        for piece in self._pieces[1:]:
            found += [piece] * (ceil(piece[1] * _BUCKETS) - len(found))
        return found


@explained
def constant(seconds: float) -> Latency:
    """Return a latency of exactly `seconds`."""
    text = f"constant({seconds!r})"
    ns = nanoseconds(seconds, text)
    return Latency(text, (0.0, 1.0), (ns, ns))


@explained
def uniform_latency(low: float, high: float) -> Latency:
    """Return a latency that is uniformly distributed between `low` and `high` seconds."""
    text = f"uniform_latency({low!r}, {high!r})"
    ns = nanoseconds(low, text), nanoseconds(high, text)
    if ns[0] > ns[1]:
        raise ScenarioError(f"{text}: low is above high; write uniform_latency({high!r}, {low!r})")
    return Latency(text, (0.0, 1.0), ns)


@explained
def exponential(mean: float, minimum: float = 0) -> Latency:
    """Return a latency of `minimum` plus an exponentially distributed delay.

    The tail is cut off at 12.5 times the mean of the exponential part (4 samples in a million).

    Args:
        mean: The mean of the total delay, in seconds.
        minimum: The shortest delay, in seconds.
    """
    text = f"exponential({mean!r}{_and_minimum(minimum)})"
    base, spread = _above(mean, minimum, "mean", text)
    return _exponential(text, base, spread)


@lru_cache(maxsize=_KEPT)
def _exponential(text: str, base: int, spread: int) -> Latency:
    step = spread * (_EXPONENTIAL_MAX / _EXPONENTIAL_STEPS)
    shares = _exponential_shares()
    return Latency(text, shares, tuple(base + round(at * step) for at in range(len(shares))))


@explained
def lognormal(median: float, sigma: float, minimum: float = 0) -> Latency:
    """Return a latency of `minimum` plus a lognormally distributed delay.

    Both tails are cut off at 4.5 sigma (3 samples in a million each).

    Args:
        median: The median of the total delay, in seconds.
        sigma: The standard deviation of the logarithm, at most 5. Use about 0.1 for a steady link
            and 1 for a heavy tail.
        minimum: The shortest delay, in seconds.
    """
    text = f"lognormal({median!r}, {sigma!r}{_and_minimum(minimum)})"
    base, spread = _above(median, minimum, "median", text)
    _check_number(sigma, f"{text}: sigma", "write a standard deviation such as 0.5")
    if sigma > _SIGMA_MAX:
        raise ScenarioError(f"{text}: sigma above {_SIGMA_MAX} gives unrealistic delays")
    return _lognormal(text, base, spread, sigma)


@lru_cache(maxsize=_KEPT)
def _lognormal(text: str, base: int, spread: int, sigma: float) -> Latency:
    step = _DECIMAL.multiply(Decimal(sigma), Decimal(_NORMAL_MAX / _NORMAL_STEPS))
    powers = _powers(_DECIMAL.exp(step), _NORMAL_STEPS)
    below = [base + round(spread / power) for power in reversed(powers[1:])]
    above = [base + round(spread * power) for power in powers]
    return Latency(text, _normal_shares(), (*below, *above))


def percentiles(given: Mapping[float, float]) -> Latency:
    """Return a latency with the given percentiles: `percentiles({50: 0.001, 99: 0.02})`.

    The delay is linear between the percentiles, and constant below the lowest and above the
    highest. Include 0 and 100 to shape the tails.

    Args:
        given: Delays in seconds, keyed by percentile in ascending order.
    """
    example = "write percentiles({50: 0.001, 99: 0.02})"
    if not isinstance(given, Mapping) or not given:
        raise ScenarioError(f"percentiles({given!r}): give seconds by percentile; {example}")
    text = f"percentiles({dict(given)!r})"
    points: list[tuple[float, int]] = []
    for percent, seconds in given.items():
        _check_number(percent, f"{text}: the percentile", "write a number from 0 to 100")
        ns = nanoseconds(seconds, f"{text}: at {percent!r}")
        if percent > 100:
            raise ScenarioError(f"{text}: {percent!r} is not a percentile; use 0 to 100")
        if points and percent / 100 <= points[-1][0]:
            raise ScenarioError(
                f"{text}: {percent!r} is not above the percentile before it; sort the percentiles"
            )
        if points and ns < points[-1][1]:
            raise ScenarioError(
                f"{text}: the delay at {percent!r} is below the one before it; delays may not fall "
                "as percentiles rise"
            )
        points.append((percent / 100, ns))
    if points[0][0] > 0:
        points.insert(0, (0.0, points[0][1]))
    if points[-1][0] < 1:
        points.append((1.0, points[-1][1]))
    shares, ns_at = zip(*points, strict=True)
    return Latency(text, shares, ns_at)


def nanoseconds(seconds: float, where: str) -> int:
    """Convert `seconds` to nanoseconds. Raises `ScenarioError` if it is negative or not finite."""
    _check_number(seconds, f"{where}: the delay", "write a number of seconds such as 0.05")
    return round(seconds * NS_PER_S)


def _and_minimum(minimum: float) -> str:
    return f", {minimum!r}" if minimum != 0 else ""


def _check_number(value: object, what: str, instead: str) -> None:
    number = isinstance(value, int | float) and not isinstance(value, bool)
    if not number or not isfinite(value) or value < 0:  # type: ignore[arg-type,operator]
        raise ScenarioError(f"{what} is {value!r}, not a number of at least 0; {instead}")


def _above(middle: float, minimum: float, name: str, text: str) -> tuple[int, int]:
    """Return `minimum`, and how far the mean or median `middle` exceeds it, in nanoseconds.

    Raises `ScenarioError` if it is smaller, with `name` for `middle` and `text` for the user's
    call.
    """
    base, whole = nanoseconds(minimum, text), nanoseconds(middle, text)
    if base > whole:
        raise ScenarioError(
            f"{text}: the {name} includes the minimum, so it cannot be smaller; write "
            f"{name}={minimum + middle!r}"
        )
    return base, whole - base


def _powers(base: Decimal, count: int) -> list[float]:
    """Return the powers of `base` from 0 to `count`."""
    power, found = Decimal(1), [1.0]
    for _ in range(count):
        power = _DECIMAL.multiply(power, base)
        found.append(float(power))
    return found


@cache
def _exponential_shares() -> tuple[float, ...]:
    """Return the unit exponential's CDF at each breakpoint, with the last rounded up to 1."""
    ratio = _DECIMAL.exp(Decimal(-_EXPONENTIAL_MAX / _EXPONENTIAL_STEPS))
    return (*(1 - left for left in _powers(ratio, _EXPONENTIAL_STEPS)[:-1]), 1.0)


@cache
def _normal_shares() -> tuple[float, ...]:
    """Return the standard normal CDF at each breakpoint, with the ends rounded to 0 and 1."""
    step = _NORMAL_MAX / _NORMAL_STEPS
    halves = [_normal_above_middle(at * step) for at in range(1, _NORMAL_STEPS)]
    below = [0.5 - half for half in reversed(halves)]
    return (0.0, *below, 0.5, *(0.5 + half for half in halves), 1.0)


def _normal_above_middle(z: float) -> float:
    """Return the probability that a standard normal variable lies between 0 and `z`.

    Abramowitz & Stegun, 26.2.11: density(z) * (z + z**3 / 3 + z**5 / (3 * 5) + ...).
    """
    density = float(_DECIMAL.exp(Decimal(-z * z / 2))) / sqrt(2 * pi)
    term, total, odd = z, 0.0, 1
    while total + term != total:
        total += term
        odd += 2
        term *= z * z / odd
    return density * total
