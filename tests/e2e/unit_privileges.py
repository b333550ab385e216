"""Runs meshd-steer with only the capabilities that its unit grants."""

import re
from pathlib import Path

UNIT = Path(__file__).resolve().parents[2] / "packaging" / "meshd-steer.service.in"
CAPABILITIES = " ".join(re.findall(r"^CapabilityBoundingSet=(.*)", UNIT.read_text(), re.MULTILINE)).split()
GRANTED = ",".join(["-all", *(name.lower().replace("cap_", "+") for name in CAPABILITIES)])
AS_UNIT = ["setpriv", "--no-new-privs", "--bounding-set", GRANTED, "--inh-caps", "-all"]
