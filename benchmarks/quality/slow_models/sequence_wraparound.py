"""Serial number arithmetic (RFC 1982) on 12 bits, with a sender that restarts at another number.

The display ignores readings that are not newer than its last one. After a restart, the sensor's
numbers may be up to 2,048 behind. They advance by one modulo 4,096, so they overtake the display's
number within 2,049 readings, and each reading after that is newer than the one before.
"""

import happysim as hs

MODULUS = 1 << 12


@hs.message
class Reading:
    sequence: int
    boot: int  # the payload, which the display does not interpret


class Sensor(hs.Node):
    boot: int = hs.durable(0)

    def on_start(self, host):
        self.boot += 1
        host.sync()
        host.set_timer("sample", self.boot * 2731 % MODULUS, seconds=0.5)

    @hs.on.timer("sample")
    def sample(self, host, sequence):
        host.send("display", Reading(sequence, self.boot))
        host.set_timer("sample", (sequence + 1) % MODULUS, seconds=0.5)


class Display(hs.Node):
    shown: Reading | None = None

    @hs.on(Reading)
    def show(self, host, sender, reading):
        if not self.shown or 0 < (reading.sequence - self.shown.sequence) % MODULUS < MODULUS // 2:
            self.shown = reading


@hs.bounded(max_worlds=20_000, unknown_passes=True)
def telemetry():
    faults = hs.Faults(crashes=1, crashable=("sensor",), drops=1)
    return hs.World.of(Sensor("sensor"), Display("display"), faults=faults)


@hs.eventually(telemetry, fair=hs.eventual_synchrony())
def shows_fresh_readings(world):
    shown = world["display"].shown
    return shown is not None and shown.boot == world["sensor"].boot


PROPERTIES = [shows_fresh_readings]
