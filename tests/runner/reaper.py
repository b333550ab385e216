"""Runs a command and adopts its orphans, so that their CPU time counts and none outlives the command."""
import contextlib
import ctypes
import os
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36


def children():
    """Empty if the kernel does not list them."""
    with contextlib.suppress(OSError), open(f"/proc/self/task/{os.getpid()}/children") as file:
        return [int(pid) for pid in file.read().split()]
    return []


ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
signal.signal(signal.SIGTERM, lambda *_: None)  # the runner signals the whole process group
# A shell's background job ignores SIGINT, and Python ignores SIGPIPE.
command = os.spawnvp(os.P_NOWAIT, "env", ["env", "--default-signal", *sys.argv[1:]])
while (ended := os.wait())[0] != command:
    pass
while orphans := children():
    for orphan in orphans:
        os.kill(orphan, signal.SIGKILL)
    os.wait()
status = os.waitstatus_to_exitcode(ended[1])
sys.exit(status if status >= 0 else 128 - status)
