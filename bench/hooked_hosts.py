"""Hosts whose processes and BPF hooks are in one control group each, as if each had its own kernel."""

from pathlib import Path
from typing import Any

from control_groups import Group
from harness import wait_until
from mesh import MeshHost, Programs


class HookedHost(MeshHost):
    """Its agent has one worker thread. parent: a control group that contains this process."""

    def __init__(self, host: Any, build: str, parent: str) -> None:
        super().__init__(host, Programs(build))
        self.group = Group(f"{parent}/{host.name}")
        self.add_service_file("threads", "limits: {proxy_threads: 1}\n")

    def adopt_children(self) -> None:
        """The processes that this one starts from now on belong to this host's group."""
        Path(self.group.folder, "cgroup.procs").write_text("0")

    def start(self, server: "HookedHost | None" = None) -> None:
        self.adopt_children()
        if server:
            self.join(server.ctl("token", "join").strip())
        else:
            self.init("allow")
        self.start_steer("--cgroup-dir", self.group.folder)
        self.start_daemon("agent" if server else "server")
        wait_until("a leader", lambda: self.ctl_json("cluster", "status")["Leader"], 30)
