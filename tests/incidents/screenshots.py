#!/usr/bin/env python3
"""usage: screenshots.py BUILD FOLDER [--wide]

Plants the incident of docs/incidents.md, and saves the main screens in both themes and at phone width.
With --wide, it cuts the link to a peer and breaks a gateway's backend instead.
"""

import argparse
import itertools
import os
import re
import sys
import time

from incidents import bad_version
from tiers import HERE, SUBSETS, Tiers, running_tiers
from harness import wait_until
from wide_incidents import WIDE_INCIDENTS
from wide_mesh import WideMesh

sys.path.insert(0, os.path.join(HERE, "..", "ui"))
from browser import Browser  # noqa: E402

# Each view, with a text that shows it has loaded.
VIEWS = dict.fromkeys(["overview", "services", "services/catalog?by=subset&since=5m",
                       "graph?selected=web → catalog", "traffic", "explain?source=web&destination=catalog",
                       "history"], "catalog") | {"nodes": "host-a"}
WIDE_VIEWS = {"overview": "east", "services": "edge", "services/edge": "shop", "services/shipping": "rates",
              "services/edge?tab=routing": "shop", "peers": "east", "peers/east": "rates", "graph": "edge",
              "explain?source=shipping&destination=peer/east/rates": "rates"}
THEMES = ("light", "dark")
SIZES = ((1280, 900), (390, 844))


def break_peer_and_gateway(mesh):
    for incident in WIDE_INCIDENTS:
        if incident.name in ("the link to a peer is cut", "a gateway's backend fails"):
            incident.plant(mesh)


parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("build")
parser.add_argument("folder")
parser.add_argument("--wide", action="store_true")
options = parser.parse_args()
wide, default = (WideMesh, break_peer_and_gateway, WIDE_VIEWS), (Tiers, bad_version, VIEWS)
kind, plant, views = wide if options.wide else default
os.makedirs(options.folder, exist_ok=True)
with running_tiers(options.build, kind) as mesh:
    mesh.configure("service-resolver", "catalog", Subsets=SUBSETS, DefaultSubset="v1")
    time.sleep(130)  # so that the charts show healthy traffic, and the setup is no recent change
    plant(mesh)
    wait_until("a problem", lambda: mesh.problems()["Problems"], 90, 1)
    time.sleep(30)
    for command in ("problems", "traffic catalog --by subset --since 30s", "history --service catalog"):
        print(f"$ meshctl {command}\n{mesh.shell('meshctl ' + command, 30)[1]}", flush=True)
    mesh.server.host.run(["ip", "route", "del", "default"])
    mesh.server.host.enter()
    with Browser() as browser:
        browser.driver.get(re.search(r"http\S+", mesh.server.ctl("ui"))[0])
        for theme, (width, height) in itertools.product(THEMES, SIZES):
            browser.set_theme(theme)
            browser.resize(width, height)
            for view, text in views.items():
                browser.open(view, text)
                browser.gone(".loading")
                name = re.sub(r"\W+", "-", f"{view} {theme} {width}")
                browser.driver.save_screenshot(f"{options.folder}/{name}.png")
