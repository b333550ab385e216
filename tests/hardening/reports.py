"""Reads crash reports with binutils, as docs/reference/restarts.md describes."""
import re
import subprocess
from pathlib import Path


def build_id(program):
    return re.search(r"Build ID: (\w+)", subprocess.check_output(["readelf", "-n", program], text=True))[1]


def source_lines(report, program, symbol_file):
    """FILE:LINE for the program's frames and the calls that were inlined there, innermost first."""
    offsets = re.findall(rf"{Path(program).name}\(\+(0x\w+)\)", report)
    output = subprocess.check_output(["addr2line", "--inlines", "--exe", symbol_file, *offsets], text=True,
                                     stdin=subprocess.DEVNULL)
    return [line.partition(" (discriminator")[0] for line in output.splitlines()]
