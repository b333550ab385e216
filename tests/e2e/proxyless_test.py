#!/usr/bin/env python3
"""Debian's grpcio calls a service without the proxy. `scripts/clients proxyless-grpc` tests more.

Argument: the build folder.
"""

import resource

from mesh import run_steps
from proxyless import Proxyless


class Short(Proxyless):
    def steps(self):
        return [self.mesh, self.connect, self.health, self.split, self.short_timeout, self.graceful_stop,
                self.hidden_services, self.diagnostics, self.certificate_files, self.stream_limits,
                self.unread_rejections]


# The agent's connection limit follows its descriptor limit.
resource.setrlimit(resource.RLIMIT_NOFILE, (min(8192, resource.getrlimit(resource.RLIMIT_NOFILE)[1]),) * 2)
run_steps("xds", 2, Short)
