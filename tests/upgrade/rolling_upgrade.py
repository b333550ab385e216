#!/usr/bin/env python3
"""Upgrades three servers and three agents, one host at a time, under load. Run it with scripts/upgrade.

    rolling_upgrade.py NEW-BUILD-FOLDER RELEASED-BUILD-FOLDER...
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "e2e"))
from consul_hosts import ConsulHosts  # noqa: E402
from dataset import release_of  # noqa: E402
from from_0_1 import From01  # noqa: E402
from from_0_2 import From02  # noqa: E402
from from_0_3 import From03  # noqa: E402
from from_0_4 import From04  # noqa: E402
from mesh import Programs, run_steps  # noqa: E402

UPGRADES = {"0.1.0": From01, "0.2.0": From02, "0.3.0": From03, "0.4.0": From04}


def upgrade_from(build):
    old = Programs(build)
    release = release_of(old)
    if release not in UPGRADES:
        sys.exit(f"{build} has version {release}; use a build of {' or '.join(UPGRADES)}")
    return lambda network, new: UPGRADES[release](network, new, old)


def consul_hosts_with(build):
    return lambda network, new: ConsulHosts(network, new, Programs(build))


run_steps("upgrade", 11, *map(upgrade_from, sys.argv[2:]), *map(consul_hosts_with, sys.argv[2:]))
