"""A qemu guest without a network device, controlled through a shell on its second serial port."""

import os
import re
import select
import subprocess

from harness import expect

SILENCE_SECONDS_MAX = 300


class Guest:
    def __init__(self, kernel, initrd, disk):
        self.console = kernel / "console.log"
        self.command = [
            "qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nodefaults", "-nic", "none", "-no-reboot",
            "-display", "none", "-serial", f"file:{self.console}", "-serial", "stdio",
            "-cpu", "qemu64,+rdrand",
            "-icount", "shift=2",  # guest time follows instructions, so a busy host causes no timeouts
            "-drive", f"file={disk},format=raw,if=virtio,cache=unsafe",
            "-kernel", next(kernel.glob("boot/vmlinuz-*")), "-initrd", initrd]
        self.qemu = None

    def boot(self, options=""):
        """Cuts the power if the guest is running. Returns when its enabled units have started."""
        self.power_off()
        options += " console=ttyS0 quiet panic=-1 no_timer_check cryptomgr.notests"
        options += " systemd.unit=multi-user.target systemd.log_target=console systemd.log_level=notice"
        self.qemu = subprocess.Popen([*self.command, "-append", options], bufsize=0,
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.read_result("the boot")

    def power_off(self):
        if self.qemu:
            self.qemu.kill()
            self.qemu.communicate()
            self.qemu = None

    def read_some(self):
        for _ in range(SILENCE_SECONDS_MAX):
            if select.select([self.qemu.stdout], [], [], 1)[0]:
                return os.read(self.qemu.stdout.fileno(), 65536)
            # An idle guest occasionally stalls until its next serial input. The shell ignores the space.
            self.qemu.stdin.write(b" ")
        return b""

    def read_result(self, what):
        output = b""
        while not (end := re.search(rb"@@(\d+)\n", output)):
            chunk = self.read_some()
            if not chunk:
                self.power_off()
            expect(chunk, f"the guest hung during {what}, after printing {output}; see {self.console}")
            output += chunk
        return int(end[1]), output[:end.start()].decode(errors="replace").strip()

    def run(self, command, check=True):
        expect(self.qemu, "the guest is not running")
        self.qemu.stdin.write(f"{command}\n".encode())
        status, output = self.read_result(f"`{command}`")
        expect(status == 0 or not check, f"`{command}` exited with {status}: {output}")
        return output
