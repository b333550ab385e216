#!/usr/bin/env python3
"""Debian's grpcio calls a service without the proxy. `scripts/clients proxyless-grpc` tests more.

Argument: the build folder.
"""

from mesh import run_steps
from proxyless import Proxyless


class Short(Proxyless):
    def steps(self):
        return [self.mesh, self.connect, self.health, self.split, self.hidden_services, self.diagnostics]


run_steps("xds", 2, Short)
