"""Envoy's configuration, tuned as its FAQ on benchmarking advises.

It has no circuit breakers, request IDs or statistics.
"""

import json
import os
from pathlib import Path
from typing import Any, NamedTuple

ENVOY = os.environ.get("ENVOY")
TYPES = "type.googleapis.com/envoy.extensions."
UNLIMITED = dict.fromkeys(("max_connections", "max_pending_requests", "max_requests", "max_retries"), 10**9)


class Route(NamedTuple):
    """A listener and its cluster. TLS is on the side that faces the other proxy."""

    port: int
    targets: list[tuple[str, int]]
    protocol: str  # of the targets: tcp, http/1.1 or h2
    inbound: bool


def typed(name: str, kind: str, **fields: Any) -> dict[str, Any]:
    return {"name": name, "typed_config": {"@type": TYPES + kind, **fields}}


def socket_address(address: str, port: int) -> dict[str, Any]:
    return {"socket_address": {"address": address, "port_value": port}}


def tls_socket(folder: Path, side: str, **fields: Any) -> dict[str, Any]:
    return typed("tls", f"transport_sockets.tls.v3.{side}TlsContext", **fields, common_tls_context={
        "tls_certificates": [{"certificate_chain": {"filename": f"{folder}/leaf.crt"},
                              "private_key": {"filename": f"{folder}/leaf.key"}}],
        "validation_context": {"trusted_ca": {"filename": f"{folder}/root.crt"}}})


def listener(route: Route, tls: Path) -> dict[str, Any]:
    name = str(route.port)
    if route.protocol == "tcp":
        proxy = typed("tcp", "filters.network.tcp_proxy.v3.TcpProxy", stat_prefix=name, cluster=name)
    else:
        routes = [{"match": {"prefix": "/"}, "route": {"cluster": name}}]
        proxy = typed("http", "filters.network.http_connection_manager.v3.HttpConnectionManager",
                      stat_prefix=name, generate_request_id=False,
                      route_config={"virtual_hosts": [{"name": name, "domains": ["*"], "routes": routes}]},
                      http_filters=[typed("router", "filters.http.router.v3.Router", dynamic_stats=False)])
    chain: dict[str, Any] = {"filters": [proxy]}
    if route.inbound:
        chain["transport_socket"] = tls_socket(tls, "Downstream", require_client_certificate=True)
    return {"address": socket_address("0.0.0.0", route.port), "filter_chains": [chain]}


def cluster(route: Route, tls: Path) -> dict[str, Any]:
    name = str(route.port)
    endpoints = [{"endpoint": {"address": socket_address(*target)}} for target in route.targets]
    fields: dict[str, Any] = {
        "name": name, "circuit_breakers": {"thresholds": [UNLIMITED]},
        "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": endpoints}]}}
    if route.protocol == "h2":
        kind = "upstreams.http.v3.HttpProtocolOptions"
        fields["typed_extension_protocol_options"] = {"envoy.extensions." + kind: {
            "@type": TYPES + kind, "explicit_http_config": {"http2_protocol_options": {}}}}
    if not route.inbound:
        fields["transport_socket"] = tls_socket(tls, "Upstream")
    return fields


def envoy_command(host: Any, routes: list[Route], tls: Path, threads: int | None) -> list[str]:
    """Writes the configuration file. Without `threads`, Envoy has one for each CPU."""
    assert ENVOY
    path = Path(host.path(f"envoy-{routes[0].port}.json"))
    path.write_text(json.dumps({
        "stats_config": {"stats_matcher": {"reject_all": True}},
        "static_resources": {"listeners": [listener(route, tls) for route in routes],
                             "clusters": [cluster(route, tls) for route in routes]}}))
    return [ENVOY, "--config-path", str(path), "--disable-hot-restart", "--log-level", "error",
            *(["--concurrency", str(threads)] if threads else [])]
