#!/usr/bin/env python3
"""A real Prometheus monitors a mesh with the configuration of docs/observability.md and the shipped alerts.

    prometheus_test.py BUILD-FOLDER
"""

import json
import re
import signal

from harness import Failed, Http, expect, wait_until
from mesh import MeshHost, run_steps
from monitoring_test import DASHBOARD, RULES, queries_of, read
from transcript import ROOT

LISTEN = "127.0.0.1:9090"
FAST = "global: {scrape_interval: 2s, evaluation_interval: 1s}\n"


def example(name):
    """The YAML block of the guide whose first line names this file."""
    return re.search(rf"```yaml\n(# \S*{name}.*?)```", read(ROOT / "docs/observability.md"), re.DOTALL)[1]


class CentralPrometheus:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.monitor, self.agent = self.hosts
        self.api = Http(LISTEN)

    def query(self, expression):
        return self.api.json("/api/v1/query", query=expression)["data"]["result"]

    def discovered(self):
        return [row["labels"] for row in self.monitor.http.json("/v1/mesh/scrape-targets", port=8505)]

    def wait_for_targets(self, wanted):
        def states():
            return {row["metric"]["instance"]: int(row["value"][1]) for row in self.query("up")}
        wait_until(f"the targets {wanted}", lambda: states() == wanted, 40, 0.5, tolerate=(OSError, Failed))

    def wait_for_alert(self, name, summary):
        """A pending alert counts. monitoring_test.py checks when each one fires."""
        def summaries():
            return [alert["annotations"]["summary"]
                    for alert in self.api.json("/api/v1/alerts")["data"]["alerts"]
                    if alert["labels"]["alertname"] == name]
        try:
            wait_until(f"the alert {name}", lambda: summary in summaries(), 50, 0.5)
        except Failed as failure:
            raise Failed(f"{failure}; its summaries are {summaries()}") from None

    def every_host_is_discovered_and_scraped(self):
        for host in self.hosts:
            host.add_service_file("metrics",
                                  example("metrics.yaml").replace("10.0.0.9", self.monitor.host.address))
        self.agent.add_service_file("db", "services: [{name: db, port: 5432, checks: [{ttl: 1h}]}]")
        self.server.be_first()
        self.monitor.enter(self.server)
        path = self.monitor.host.path("prometheus.yml")
        text = example("prometheus.yml").replace("/usr/share/meshd/monitoring/meshd.rules.yaml", RULES)
        with open(path, "w") as out:
            out.write(FAST + text.replace("refresh_interval: 30s", "refresh_interval: 1s"))
        self.monitor.host.run(["ip", "route", "del", "default"])
        self.monitor.host.start(["prometheus", f"--config.file={path}", f"--web.listen-address={LISTEN}",
                                 f"--storage.tsdb.path={self.monitor.host.path('tsdb')}"], "prometheus")
        self.monitor.host.enter()
        self.wait_for_targets({self.server.name: 1, self.monitor.name: 1})
        self.agent.enter(self.server)
        self.wait_for_targets({host.name: 1 for host in self.hosts})
        names = [row["metric"]["node"]
                 for row in self.query('meshd_raft_server_info{role="server",peer="1"} == 1')]
        expect(names == [self.server.name], names)

    def the_port_serves_only_metrics_and_only_to_the_scraper(self):
        address = f"{self.server.host.address}:8505"
        for method, path in (("GET", "/v1/catalog/nodes"), ("GET", "/v1/connect/intentions"), ("GET", "/ui/"),
                             ("PUT", "/v1/kv/key"), ("POST", "/metrics")):
            status = Http(address).call(method, path)[0]
            expect(status == 404, f"{method} {path} returned {status}")
        status, body, _ = self.agent.curl(f"http://{address}/metrics", check=False)
        expect(status != 0 and "allow_metrics_from does not include" in body, body[:200])
        for query in ("", "?port=0", "?port=70000"):
            status = self.monitor.http.call("GET", "/v1/mesh/scrape-targets" + query)[0]
            expect(status == 400, f"scrape-targets{query} returned {status}")

    def the_dashboard_has_valid_queries(self):
        for query in queries_of(json.loads(read(DASHBOARD))):
            if not query.startswith("label_values"):
                self.query(re.sub(r"\$(host|source|destination)", ".*",
                                  re.sub(r"\$__rate_interval|\$__range", "1m", query)))

    def an_alert_names_the_service(self):
        self.wait_for_alert("MeshProblem", f"Health checks are failing: db (node {self.agent.name})")

    def alerts_report_a_stopped_agent_and_the_loss_of_all_servers(self):
        alerts = self.query('ALERTS{alertname=~"MeshNoLeader|MeshAgentDown"}')
        expect(not alerts, alerts)
        self.agent.daemon.stop(signal.SIGTERM, 40)
        wait_until("the target is marked as stopped", lambda: [self.agent.name] == [
            labels["instance"] for labels in self.discovered() if labels["__meta_meshd_stopped"] == "true"
        ], 40)
        self.server.daemon.stop(signal.SIGTERM, 40)
        wait_until("MeshNoLeader fires",
                   lambda: self.query('ALERTS{alertname="MeshNoLeader",alertstate="firing"}'), 90, 1)
        self.wait_for_targets({self.server.name: 0, self.monitor.name: 1, self.agent.name: 0})
        self.wait_for_alert("MeshAgentDown", f"{self.agent.name}: the agent does not respond")

    def a_removed_host_is_no_longer_a_target(self):
        self.server.start_daemon("server")
        wait_until("a leader", lambda: self.server.ctl_json("cluster", "status")["Leader"], 30,
                   tolerate=(Failed,))
        self.server.http.call("DELETE", f"/v1/mesh/members/{self.agent.name}")
        wait_until("two targets", lambda: {labels["instance"] for labels in self.discovered()} == {
            self.server.name, self.monitor.name}, 40)

    def steps(self):
        return [self.every_host_is_discovered_and_scraped,
                self.the_port_serves_only_metrics_and_only_to_the_scraper,
                self.the_dashboard_has_valid_queries, self.an_alert_names_the_service,
                self.alerts_report_a_stopped_agent_and_the_loss_of_all_servers,
                self.a_removed_host_is_no_longer_a_target]


if __name__ == "__main__":
    run_steps("prom", 3, CentralPrometheus)
