"""Runs the ```console blocks of a Markdown page and compares their output with the page.

A command follows the prompt "$ " or "host-x# ", and may have a here-document that ends with EOF. It must exit
with 0 unless it has the comment "# exit status N". If the page shows output, all of it must match. "..."
matches any text, and the amount of white space is ignored.
"""

import dataclasses
import os
import pathlib
import re
import select
import subprocess
import time

from deadlines import scaled
from harness import expect
from processes import Process

ROOT = pathlib.Path(__file__).resolve().parents[2]
QUICKSTART = ROOT / "docs/quickstart.md"
TIMEOUT = 30
# A reader takes time to type. The test instead repeats read-only commands until a change has taken effect.
READ_ONLY = ("curl ", "meshctl api usage", "meshctl explain ", "meshctl https list", "meshctl top",
             "pg_isready ")


@dataclasses.dataclass
class Command:
    host: str  # empty for the prompt "$"
    text: str
    output: str = ""

    def repeatable(self):
        return self.text.startswith(READ_ONLY)

    def matches(self, status, output):
        declared = re.search(r"# exit status (\d+)", self.text)
        pattern = ".*".join(re.escape(" ".join(part.split())) for part in self.output.split("..."))
        return (status == (int(declared[1]) if declared else 0)
                and (not self.output or re.fullmatch(pattern, " ".join(output.split()))))

    def check(self, execute):
        """execute(text) returns the exit status and the output. Returns the output."""
        deadline = time.monotonic() + scaled(TIMEOUT)
        while True:
            status, output = execute(self.text)
            if self.matches(status, output):
                return output
            expect(self.repeatable() and time.monotonic() < deadline,
                   f"`{self.text}` exited with {status} and printed:\n{output}\nexpected:\n{self.output}")
            time.sleep(0.1)


def read_commands(page):
    commands = []
    for block in re.findall(r"^```console\n(.*?)^```", page.read_text(), re.M | re.S):
        lines = iter(block.splitlines())
        for line in lines:
            prompt = re.match(r"(?:\$|(host-\w)#) (.*)", line)
            if not prompt:
                commands[-1].output += line + "\n"
                continue
            document = [*iter(lines.__next__, "EOF"), "EOF"] if line.endswith("<<EOF") else []
            commands.append(Command(prompt[1] or "", "\n".join([prompt[2], *document])))
    return commands


class Shell:
    """One Bash session, so variables, jobs and the directory persist between commands."""

    def __init__(self, command):
        self.process = Process(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, bufsize=0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate(timeout=TIMEOUT)

    def execute(self, text):
        self.process.stdin.write(f"{text}\nprintf '\\0%d\\0' $?\n".encode())
        output, deadline = b"", time.monotonic() + scaled(TIMEOUT)
        while output.count(b"\0") < 2:
            ready, _, _ = select.select([self.process.stdout], [], [], max(deadline - time.monotonic(), 0))
            chunk = os.read(self.process.stdout.fileno(), 65536) if ready else b""
            expect(chunk, f"`{text}` did not finish; it printed {output!r}")
            output += chunk
        printed, status, _ = output.decode().split("\0", 2)
        self.process.scan(printed)
        return int(status), printed
