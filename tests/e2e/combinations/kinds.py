"""The kinds of traffic, and the callers that send each of them."""

from dataclasses import dataclass, field

FIRST_PORT, FIRST_RANGE, RANGE_PORTS = 7000, 20000, 100


@dataclass(frozen=True, eq=False)
class Kind:
    name: str
    protocol: str  # a key of LINKS in caller.py
    listens: str = "port"  # or "range" or "socket"
    dials: str = "name"  # or "address" (captured), "upstream" (a Unix socket) or "forward" (a person's port)
    settings: dict = field(default_factory=dict)  # further keys of the service definition

    @property
    def service(self):
        return f"pay-{self.name}"

    @property
    def port(self):
        return FIRST_PORT + list(KINDS).index(self.name)

    @property
    def range(self):
        """The application always listens on the first port, and on the others when a caller asks."""
        first = FIRST_RANGE + RANGE_PORTS * list(KINDS).index(self.name)
        return range(first, first + RANGE_PORTS) if self.listens == "range" else range(0)

    @property
    def user(self):
        """One process serves most kinds, but a range needs a process rule that no other service has."""
        return self.port if self.range else APPLICATION_USER

    @property
    def is_udp(self):
        return self.protocol == "udp"

    @property
    def has_requests(self):
        return self.protocol in ("http", "grpc")

    @property
    def is_pinned(self):
        """Whether it may reach only the instance that it addresses."""
        return self.dials == "address" and bool(self.range or self.settings.get("dialed_directly"))

    def socket_path(self, folder):
        return f"{folder}/{self.name}.sock"

    def upstream_path(self, folder):
        return f"{folder}/to-{self.name}.sock"

    def forward_path(self, folder):
        """The file with the address that `meshctl forward` printed."""
        return f"{folder}/to-{self.name}.address"

    def definition(self, folder):
        service = {"name": self.service, "process": {"user": str(self.user)}, "exposure": "mesh"}
        if self.is_udp:
            service["udp_ports"] = [self.port]
        else:
            service.update(port=self.port, protocol=self.protocol.replace("websocket", "http"))
        if self.range:
            service["port_ranges"] = [f"{self.range[0]}-{self.range[-1]}"]
        if self.listens == "socket":
            service["socket_path"] = self.socket_path(folder)
        return service | self.settings


KINDS = {kind.name: kind for kind in (
    Kind("tcp", "tcp"),
    Kind("tcp-captured", "tcp", dials="address"),
    Kind("http", "http"),
    Kind("http-captured", "http", dials="address"),
    Kind("http-pinned", "http", dials="address", settings={"dialed_directly": True}),
    Kind("grpc", "grpc"),
    Kind("grpc-captured", "grpc", dials="address"),
    Kind("websocket", "websocket"),
    Kind("udp", "udp"),
    Kind("udp-captured", "udp", dials="address"),
    Kind("udp-client-ip", "udp", settings={"preserve_client_ip": True}),
    Kind("range", "tcp", listens="range"),
    Kind("range-captured", "tcp", listens="range", dials="address"),
    Kind("unix", "tcp", listens="socket"),
    Kind("unix-upstream", "http", listens="socket", dials="upstream"),
    Kind("tcp-forwarded", "tcp", dials="forward"),
    Kind("http-forwarded", "http", dials="forward"),
)}


@dataclass(frozen=True)
class Caller:
    name: str
    host: str
    user: int
    is_allowed: bool
    is_in_mesh: bool = True
    is_remote: bool = False  # it runs on the workstation, and `host` forwards for it

    @property
    def metric_label(self):
        return "person/*" if self.is_remote else self.name

    def sends(self, kind):
        if self.is_remote or kind.dials == "forward":
            return self.is_remote and kind.dials == "forward"
        return self.is_in_mesh or kind.dials == "address"

    @property
    def habits(self):
        """Each call of "short" has a new connection or socket. "held" and "slow" reuse theirs."""
        return ("short", "held", "slow") if self.is_allowed else ("short",)


APPLICATION_USER = 4700
CALLERS = {caller.name: caller for caller in (
    Caller("pay-shop", "front", 4701, is_allowed=True),
    Caller("pay-jobs", "server", 4702, is_allowed=True),
    Caller("ant-client", "front", 4703, is_allowed=False),
    Caller("outsider", "front", 4704, is_allowed=False, is_in_mesh=False),
    Caller("person/pat", "front", 4705, is_allowed=True, is_remote=True),
    Caller("housemate", "front", 4706, is_allowed=False, is_remote=True),  # dials the person's port
)}
