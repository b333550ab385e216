"""Lets the demo outlive the command that started it, for --keep."""

import os
import signal
import sys

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def exit_on_signals():
    """Unwinds the stack on the first signal, and ignores later ones so that cleanup finishes."""
    def stop(number, _):
        for each in STOP_SIGNALS:
            signal.signal(each, signal.SIG_IGN)
        sys.exit(128 + number)
    for number in STOP_SIGNALS:
        signal.signal(number, stop)


class Background:
    """Continues in a child process. The parent forwards signals until the child exits or calls detach()."""

    def __init__(self):
        reader, self.writer = os.pipe()
        child = os.fork()
        if child:
            os.close(self.writer)
            for number in STOP_SIGNALS:
                signal.signal(number, lambda received, _: os.kill(child, received))
            sys.exit(0 if os.read(reader, 1) else os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        os.close(reader)
        os.setsid()
        self.null = os.open(os.devnull, os.O_RDWR)
        os.dup2(self.null, 0)

    def detach(self):
        """Releases the terminal or pipe, and waits for a signal."""
        sys.stdout.flush()
        os.dup2(self.null, 1)
        os.dup2(self.null, 2)
        os.write(self.writer, b".")
        while True:
            signal.pause()
