"""What the hosts of fleet.py run, and the changes that never stop."""

import base64
import collections
import itertools
import json
import random
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

INSTANCES = 8  # of each application
APPLICATIONS_PER_HOST = 4
UPSTREAMS = 20
HOSTS_MIN = 2 * INSTANCES
EVERYWHERE = "node-exporter"
NETWORK = "10.78.0.0/16"
HEALTH_CHANGES_PER_SECOND = 5
LOGINS_PER_SECOND = 1
FAILING_HOSTS = 2  # at any time


def host_name(number: int) -> str:
    return f"worker-{number:05}-eu-west"


def service(name: str, port: int, upstreams: list[dict[str, str]]) -> dict[str, Any]:
    return {"name": name, "port": port, "protocol": "http", "tags": ["v1", "production"],
            "upstreams": upstreams, "check": {"ttl": "24h", "status": "passing"}}


def services_of(number: int, hosts: int) -> list[dict[str, Any]]:
    """Each group of 8 hosts runs the same applications, and calls those of the next 5 groups.

    The first makes the calls, and its check has a changing output. The second has the health changes.
    """
    total = -(-hosts // INSTANCES) * APPLICATIONS_PER_HOST
    first = number // INSTANCES * APPLICATIONS_PER_HOST
    called = min(UPSTREAMS, total - APPLICATIONS_PER_HOST)
    upstreams = [{"name": f"app-{(first + APPLICATIONS_PER_HOST + i) % total:04}",
                  "bind": f"127.0.0.1:{20000 + i}"} for i in range(called)]
    caller = service(f"app-{first:04}", 8080, upstreams) | {"process": {"user": "root"}}
    others = [service(f"app-{first + i:04}", 8080 + i, []) for i in range(1, APPLICATIONS_PER_HOST)]
    return [caller, *others, service(EVERYWHERE, 9100, [])]


def write_plan(path: Path, hosts: int) -> None:
    with path.open("w") as out:
        for number in range(hosts):
            host = {"name": host_name(number), "address": f"10.78.{number // 250}.{number % 250 + 1}",
                    "services": services_of(number, hosts)}
            print(json.dumps(host), file=out)


class Repeater:
    """Calls an action at a fixed rate, as far as its threads keep up, and counts the results."""

    def __init__(self, action: Callable[[], bool], per_second: float, threads: int = 1) -> None:
        self.action, self.interval = action, threads / per_second
        self.results: list[bool] = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(i / per_second,), daemon=True)
                        for i in range(threads)]
        for thread in self.threads:
            thread.start()

    def run(self, delay: float) -> None:
        due = time.monotonic() + delay
        while not self.stopping.wait(max(due - time.monotonic(), 0)):
            try:
                self.results.append(self.action())
            except OSError:
                self.results.append(False)
            due = max(due + self.interval, time.monotonic())

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()


class HealthChanges:
    """Each call makes one instance fail or recover."""

    def __init__(self, hosts: int, set_health: Callable[[int, bool], None]) -> None:
        order = random.Random(1).sample(range(hosts), hosts)
        self.next_hosts, self.set_health = itertools.cycle(order), set_health
        self.failing: collections.deque[int] = collections.deque()

    def __call__(self) -> bool:
        if len(self.failing) > FAILING_HOSTS:
            self.set_health(self.failing.popleft(), True)
        else:
            self.failing.append(next(self.next_hosts))
            self.set_health(self.failing[-1], False)
        return True


def prepare_login(api: Any, key: Path) -> dict[str, str]:
    """Creates an auth method, and returns the body of a login that it accepts."""
    def openssl(*words: str, data: bytes = b"") -> bytes:
        return subprocess.run(["openssl", *words], input=data, capture_output=True, check=True).stdout

    def encoded(data: bytes) -> bytes:
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    openssl("genrsa", "-out", str(key), "2048")
    config = {"JWTValidationPubKeys": [openssl("rsa", "-in", str(key), "-pubout").decode()],
              "BoundAudiences": ["mesh"]}
    api.put("/v1/acl/auth-method", {"Name": "ci", "Type": "jwt", "MaxTokenTTL": "1h", "Config": config})
    api.put("/v1/acl/binding-rule", {"AuthMethod": "ci", "BindType": "service", "BindName": "job"})
    parts = ({"alg": "RS256", "typ": "JWT"}, {"sub": "job", "aud": "mesh", "exp": int(time.time()) + 86400})
    signed = b".".join(encoded(json.dumps(part).encode()) for part in parts)
    signature = openssl("dgst", "-sha256", "-sign", str(key), data=signed)
    return {"AuthMethod": "ci", "BearerToken": (signed + b"." + encoded(signature)).decode()}
