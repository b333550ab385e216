"""The Consul CLI and Prometheus use the sibling west through an agent of east."""

from family import AGENT, becomes, fetched, has, same
from scrapers import Prometheus


class RemoteDatacenter(Prometheus):
    """After begin(), `api` and the methods that use it address west."""

    def begin(self):
        self.start_cluster("east", "127.0.0.1")
        self.env["CONSUL_HTTP_TOKEN"] = self.management
        token = self.api("POST", "/v1/peering/token", {"PeerName": "west", "Mode": "sibling"})["PeeringToken"]
        self.start_cluster("west", "127.0.0.2")
        self.api("PUT", "/v1/acl/policy",
                 {"Name": "shop", "Rules": 'key_prefix "shop/" { policy = "write" }'})
        self.api("PUT", "/v1/acl/role", {"Name": "east", "Policies": [{"Name": "shop"}]})
        self.api("POST", "/v1/peering/establish",
                 {"PeerName": "east", "PeeringToken": token, "Mode": "sibling", "Role": "east"})
        becomes("the datacenters", lambda: self.consul("catalog datacenters").split(), ["dc1", "west"])
        return "two siblings"

    def consul(self, words, status=0):
        return self.run(fetched("conda", "bin", "consul"), *words.split(), status=status)

    def keys(self):
        becomes("a write", lambda: "Success" in self.consul("kv put -datacenter west shop/sale on"), True)
        same(self.api("GET", "/v1/kv/?keys"), ["shop/sale"])
        has(self.consul("kv get shop/sale", status=1), "No key exists")
        same(self.consul("kv get -datacenter west -recurse shop/").split(), ["shop/sale:on"])
        has(self.consul("kv put -datacenter west other x", status=1), "Permission denied")
        has(self.consul("kv put -datacenter north shop/sale on", status=1), "No path to datacenter")
        self.consul("kv delete -datacenter west -recurse shop/")
        same(self.api("GET", "/v1/kv/?keys"), [])
        return "put, get and delete in west, within the peering's role"

    def finds_targets(self):
        self.add("web", 1, ["metrics"])
        discovery = {"server": AGENT, "token": self.env["CONSUL_HTTP_TOKEN"], "tags": ["metrics"],
                     "refresh_interval": "1s", "datacenter": "west"}
        job = {"job_name": "mesh", "scrape_interval": "1s", "consul_sd_configs": [discovery],
               "relabel_configs": [{"action": "labelmap", "regex": "__meta_consul_(.*)"}]}
        self.start("scraper", self.command(self.write("scrape.yaml", {"scrape_configs": [job]})))
        self.wait_for({"127.0.1.1:9100": "passing"})
        labels = self.targets()[0]["labels"]
        same([labels[name] for name in ("dc", "node", "service_metadata_team")], ["west", "west", "shop"])
        return "an instance in west is scraped"

    def steps(self):
        return [self.keys, self.finds_targets, self.follows_changes, self.no_complaints]
