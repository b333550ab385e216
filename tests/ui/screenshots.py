#!/usr/bin/env python3
"""usage: screenshots.py BUILD FOLDER

Saves every view and dialog in both themes, at widths of 390, 1280 and 1920 pixels. Needs root.
"""

import itertools
import os
import re
import sys
import time

from browser import Browser
from shop import running_shop
from views import visit_dialogs, visit_views

CHART_SECONDS = 300

build, folder = sys.argv[1:] if len(sys.argv) == 3 else sys.exit(__doc__)
os.makedirs(folder, exist_ok=True)
with running_shop(build) as shop, Browser() as browser:
    time.sleep(CHART_SECONDS)
    browser.driver.get(shop.sign_in_link())
    for theme, size in itertools.product(("light", "dark"), ((390, 844), (1280, 800), (1920, 1080))):
        browser.set_theme(theme)
        browser.resize(*size)
        for view in itertools.chain(visit_views(browser), visit_dialogs(browser)):
            name = re.sub(r"\W+", "-", f"{view} {theme} {size[0]}")
            browser.driver.save_screenshot(f"{folder}/{name}.png")
