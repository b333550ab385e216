"""The workstation, from which a person calls through `meshctl forward`. `front` is the forwarding host."""

import os
import signal
from pathlib import Path

from combinations.kinds import CALLERS
from combinations.workloads import Workloads
from people_site import ForwardingAddress, Workstation


class Person(Workloads):
    def __init__(self, lab, host, programs):
        self.lab, self.host = lab, host
        self.kinds = [kind for kind in lab.kinds if kind.dials == "forward"]
        self.callers = [caller for caller in CALLERS.values() if caller.is_remote]
        self.caller, = (caller for caller in self.callers if caller.is_allowed)
        self.workstation = Workstation(host, programs, ForwardingAddress(lab.front))
        self.sockets = host.path("run")
        self.url, self.forwards, self.workloads = None, [], []

    def sign_in(self):
        server = self.lab.server
        server.ctl("people", "enable", self.lab.front.name)
        token = server.ctl_json("acl", "token", "create", "--person", self.caller.name.partition("/")[2])
        self.session = self.workstation.session(token["SecretID"], self.caller.user)

    def forward(self):
        """Starts the commands, or starts them again if the forwarding host has a new address."""
        address = self.workstation.address
        url = f"https://{self.lab.front.host.address}:{address.port}"
        if url == self.url:
            return
        self.url = url
        self.session.variables.update(MESHD_HTTP_ADDR=url, MESHD_TLS_SERVER_NAME=address.ip)
        for forward in self.forwards:
            forward.program.stop(signal.SIGTERM)
        self.forwards = [self.session.forward(kind.service) for kind in self.kinds]
        for kind, forward in zip(self.kinds, self.forwards):
            path = kind.forward_path(self.sockets)
            Path(path + ".new").write_text("{}:{}".format(*forward.address))
            os.replace(path + ".new", path)
