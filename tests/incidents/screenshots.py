#!/usr/bin/python3
"""usage: screenshots.py BUILD FOLDER

Plants the incident of docs/incidents.md, and saves the main screens in both themes and at phone width.
"""

import os
import re
import sys
import time

from incidents import bad_version
from tiers import HERE, SUBSETS, running_tiers
from harness import wait_until

sys.path.insert(0, os.path.join(HERE, "..", "ui"))
from browser import Browser  # noqa: E402

VIEWS = ["overview", "services", "services/catalog?by=subset&since=5m", "graph?selected=web → catalog",
         "traffic", "explain?source=web&destination=catalog", "nodes", "history"]
LOOKS = [("light", 1280, 900), ("dark", 1280, 900), ("light", 390, 844)]

build, folder = sys.argv[1:] if len(sys.argv) == 3 else sys.exit(__doc__)
os.makedirs(folder, exist_ok=True)
with running_tiers(build) as mesh:
    mesh.configure("service-resolver", "catalog", Subsets=SUBSETS, DefaultSubset="v1")
    time.sleep(130)  # so that the charts show healthy traffic, and the setup is no recent change
    bad_version(mesh)
    wait_until("a problem", lambda: mesh.problems()["Problems"], 90, 1)
    time.sleep(30)
    for command in ("problems", "traffic catalog --by subset --since 30s", "history --service catalog"):
        print(f"$ meshctl {command}\n{mesh.shell('meshctl ' + command, 30)[1]}", flush=True)
    mesh.server.host.run(["ip", "route", "del", "default"])
    mesh.server.host.enter()
    with Browser() as browser:
        browser.driver.get(re.search(r"http\S+", mesh.server.ctl("ui"))[0])
        for theme, width, height in LOOKS:
            browser.set_theme(theme)
            browser.resize(width, height)
            for view in VIEWS:
                browser.open(view, "catalog" if view != "nodes" else "host-a")
                browser.gone(".loading")
                name = re.sub(r"\W+", "-", f"{view} {theme} {width}")
                browser.driver.save_screenshot(f"{folder}/{name}.png")
