"""vmagent and Prometheus find what to scrape by consul_sd_configs; each has a client of its own."""

import glob
import os

from family import AGENT, NODE, Family, becomes, fetched, find, same, serve_page
from harness import Http

RULES = """
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }
"""
LISTEN = "127.0.0.1:9090"
LABELS = ("dc", "node", "service", "service_id", "tags", "service_metadata_team", "health")


class Scraper(Family):
    discovery = {}

    def command(self, configuration):
        raise NotImplementedError

    def targets(self):
        return Http(LISTEN).json("/api/v1/targets")["data"]["activeTargets"]

    def wait_for(self, wanted):
        """wanted: the health in the catalog of each target, which must have been scraped."""
        becomes("the targets", lambda: {t["labels"]["instance"]: t["labels"]["health"] for t in self.targets() if t["health"] == "up"}, wanted)

    def add(self, name, number, tags):
        serve_page("orders_total 1\n", f"127.0.1.{number}", 9100)
        self.register(name, number, 9100, Tags=tags, Meta={"team": "shop"})

    def finds_targets(self):
        self.deny_by_default()
        self.add("web", 1, ["metrics", "v1"])
        self.add("web", 2, ["v1"])
        job = {"job_name": "mesh", "scrape_interval": "1s", "relabel_configs": [{"action": "labelmap", "regex": "__meta_consul_(.*)"}],
               "consul_sd_configs": [{"server": AGENT, "token": self.token("scraper", RULES), "tags": ["metrics"], **self.discovery}]}
        self.start("scraper", self.command(self.write("scrape.yaml", {"scrape_configs": [job]})))
        self.wait_for({"127.0.1.1:9100": "passing"})
        same([self.targets()[0]["labels"].get(label) for label in LABELS], ["dc1", NODE, "web", "web-1", ",metrics,v1,", "shop", "passing"])
        return "the instance with the tag is scraped, with its labels"

    def follows_changes(self):
        self.add("cart", 3, ["metrics"])
        self.set_health("web-1", "critical")
        self.wait_for({"127.0.1.1:9100": "critical", "127.0.1.3:9100": "passing"})
        self.deregister("web-1")
        self.wait_for({"127.0.1.3:9100": "passing"})
        return "a new service, a failing check, an instance that goes"

    def no_complaints(self):
        same([line for line in self.running[-1].log_text().splitlines() if "consul" in line.lower() and "error" in line.lower()], [])
        return "its log has no error of discovery"

    def steps(self):
        return [self.finds_targets, self.follows_changes, self.no_complaints, self.nothing_refused]


class Vmagent(Scraper):
    def version(self):
        return self.package_version("victoria-metrics")

    def command(self, configuration):
        return [find("vmagent"), f"-promscrape.config={configuration}", "-promscrape.consulSDCheckInterval=1s", f"-httpListenAddr={LISTEN}",
                "-remoteWrite.url=http://127.0.0.1:1/", f"-remoteWrite.tmpDataPath={self.path('queue')}"]


class Prometheus(Scraper):
    """conda-forge's: Debian 12 builds its own without Consul."""

    discovery = {"refresh_interval": "1s", "datacenter": "dc1"}

    def version(self):
        """The program does not know it."""
        return os.path.basename(glob.glob(os.path.join(fetched("conda", "conda-meta"), "prometheus-*.json"))[0])

    def command(self, configuration):
        return [fetched("conda", "bin", "prometheus"), f"--config.file={configuration}", f"--web.listen-address={LISTEN}",
                f"--storage.tsdb.path={self.path('data')}"]
