"""Stretches the tests' deadlines by the factor in MESH_TEST_TIME_SCALE, for slow builds and busy machines."""

import math
import os
import sys

SHORT_WAIT_SECONDS_MAX = 55


def read_time_scale():
    text = os.environ.get("MESH_TEST_TIME_SCALE") or "1"
    try:
        if 1 <= float(text) < math.inf:
            return float(text)
    except ValueError:
        pass
    sys.exit(f"MESH_TEST_TIME_SCALE must be a number of at least 1, not {text!r}")


TIME_SCALE = read_time_scale()


class Fixed(float):
    """Seconds that the harness does not scale."""


def scaled(seconds, at_most=math.inf):
    """Use at_most to keep a deadline below the time after which a slower fallback would succeed too."""
    if seconds is None or isinstance(seconds, Fixed):
        return seconds
    return Fixed(min(seconds * TIME_SCALE, at_most))


def scaled_wait(seconds):
    """Daemons repeat much of their work once a minute. A shorter wait must not pass because of that."""
    return scaled(seconds, max(seconds, SHORT_WAIT_SECONDS_MAX) if seconds < 60 else math.inf)


def curl_timeout(seconds):
    return f"-m{math.ceil(scaled(seconds))}"


def dig_timeout(seconds):
    return f"+time={math.ceil(scaled(seconds))}"
