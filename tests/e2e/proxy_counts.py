"""What an agent's metrics say of the data plane's connections."""

import dataclasses
import os
import re


@dataclasses.dataclass
class Counts:
    accepted: int = 0
    open: int = 0
    closed: dict = dataclasses.field(default_factory=dict)  # by reason


def proxy_counts(mesh_host):
    """Counts by direction: outbound, inbound."""
    counts = {"outbound": Counts(), "inbound": Counts()}
    text = mesh_host.host.run(["curl", "-sS", "http://127.0.0.1:8500/metrics"])[1]
    for what, labels, value in re.findall(r"^meshd_proxy_(accepted_total|open_connections|closed_total)\{(.*)\} (\S+)$", text, re.MULTILINE):
        labels = dict(re.findall(r'(\w+)="([^"]*)"', labels))
        count, number = counts[labels["direction"]], int(float(value))
        if what == "accepted_total":
            count.accepted += number
        elif what == "open_connections":
            count.open += number
        else:
            count.closed[labels["reason"]] = count.closed.get(labels["reason"], 0) + number
    return counts


def proxy_metric(mesh_host, name):
    text = mesh_host.host.run(["curl", "-sS", "http://127.0.0.1:8500/metrics"])[1]
    return int(float(re.search(rf"^meshd_proxy_{name} (\S+)$", text, re.MULTILINE).group(1)))


def unpooled_descriptors(mesh_host):
    """Too high, never too low, if pooled connections time out during the call."""
    return len(os.listdir(f"/proc/{mesh_host.daemon.pid}/fd")) - proxy_metric(mesh_host, "pooled_connections")
