"""Runs a privileged helper with only the capabilities that its unit grants."""

import re
from pathlib import Path


def as_unit(name):
    unit = Path(__file__).resolve().parents[2] / "packaging" / f"{name}.service.in"
    capabilities = " ".join(re.findall(r"^CapabilityBoundingSet=(.*)", unit.read_text(), re.MULTILINE))
    granted = ",".join(["-all", *capabilities.lower().replace("cap_", "+").split()])
    return ["setpriv", "--no-new-privs", "--bounding-set", granted, "--inh-caps", "-all"]


AS_UNIT = as_unit("meshd-steer")
