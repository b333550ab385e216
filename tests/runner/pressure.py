"""CPU pressure: the share of the time in which runnable tasks had to wait for a processor."""
import collections
import re
import time
from pathlib import Path

SOURCE = Path("/proc/pressure/cpu")
WINDOW_SECONDS = 1


def stalled_seconds():
    """None if the kernel does not measure it."""
    try:
        return int(re.search(r"some .* total=(\d+)", SOURCE.read_text())[1]) / 1e6
    except OSError:
        return None


class Pressure:
    def __init__(self):
        self.samples = collections.deque()

    def measure(self):
        """Over the last second, if it is called often. None if it is unknown."""
        now, stalled = time.monotonic(), stalled_seconds()
        if stalled is None:
            return None
        self.samples.append((now, stalled))
        while len(self.samples) > 1 and self.samples[1][0] <= now - WINDOW_SECONDS:
            self.samples.popleft()
        start, stalled_before = self.samples[0]
        return min(1.0, (stalled - stalled_before) / max(now - start, WINDOW_SECONDS))


def describe(samples):
    if not samples:
        return "CPU pressure not measured"
    return f"CPU pressure {sum(samples) / len(samples):.0%} on average and {max(samples):.0%} at most"
