"""HTTP messages, independent of the version that carries them. Text is Latin-1: one character per byte."""

import dataclasses

CONNECTION_HEADERS = ("connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade")


class Broken(Exception):
    """The connection or stream ended before the message did."""


@dataclasses.dataclass
class Message:
    """A request if it has a method, otherwise a response."""

    method: str = ""
    target: str = ""
    status: int = 0
    reason: str = ""
    version: str = "1.1"
    headers: list = dataclasses.field(default_factory=list)
    body: bytes = b""
    trailers: list = dataclasses.field(default_factory=list)
    interim: list = dataclasses.field(default_factory=list)  # the 1xx responses before it
    streamed: bool = False  # has a body without Content-Length

    def values(self, name):
        return [value for field, value in self.headers if field.lower() == name]

    def get(self, name):
        return ", ".join(self.values(name))

    def tokens(self, name):
        return [token.strip().lower() for token in self.get(name).split(",") if token.strip()]

    def drop(self, *names):
        self.headers = [field for field in self.headers if field[0].lower() not in names]

    def is_persistent(self):
        tokens = self.tokens("connection")
        return "keep-alive" in tokens if self.version == "1.0" else "close" not in tokens

    def __str__(self):
        line = f"{self.method} {brief(self.target)}" if self.method else f"{self.status} {brief(self.reason)}"
        parts = [*map(str, self.interim), f"{line} {brief(self.headers)}"]
        if self.body or self.streamed:
            parts.append(f"{len(self.body)} bytes{' streamed' * self.streamed}")
        if self.trailers:
            parts.append(f"trailers {brief(self.trailers)}")
        return ", ".join(parts)


def is_bodiless(method, status):
    return method == "HEAD" or status < 200 or status in (204, 304)


def brief(value):
    """A repr() that abbreviates long strings and lists."""
    if isinstance(value, (list, tuple)):
        more = [f"{len(value) - 24} more"] if len(value) > 24 else []
        return "[" + ", ".join([*map(brief, value[:24]), *more]) + "]"
    if isinstance(value, (str, bytes)) and len(value) > 120:
        return f"{value[:60]!r}...({len(value)} bytes)"
    return str(value) if isinstance(value, Message) else repr(value)
