"""Nomad registers itself and the services of a job, and fills a template from keys and services: that is consul-template's code."""

import os
import shutil

from family import NODE, Family, becomes, find, same
from harness import PYTHON, Http

AGENT = """
consul { server_auto_join = false }
disable_update_check = true
client {
  cpu_total_compute = 1000
  options = {
    "fingerprint.denylist" = "env_aws,env_azure,env_digitalocean,env_gce,vault"
    "driver.allowlist" = "raw_exec"
  }
}
"""
JOB = """
job "shop" {
  group "web" {
    network {
      port "http" { static = 8080 }
    }
    service {
      name = "web"
      port = "http"
      tags = ["v1"]
      check {
        type = "http"
        path = "/page"
        interval = "1s"
        timeout = "10s"
      }
    }
    task "server" {
      driver = "raw_exec"
      config {
        command = "PYTHON"
        args = ["-m", "http.server", "--directory", "local", "8080"]
      }
      template {
        destination = "local/page"
        change_mode = "noop"
        data = "sale {{ key \\"shop/sale\\" }}{{ range service \\"db\\" }}, {{ .Address }}:{{ .Port }}{{ end }}"
        wait {
          min = "100ms"
          max = "1s"
        }
      }
    }
  }
}
""".replace("PYTHON", PYTHON)


class Nomad(Family):
    configuration = AGENT
    job = JOB

    def version(self):
        self.env["CHECKPOINT_DISABLE"] = "1"
        return self.run(find("nomad"), "version")

    def wait_for_page(self, text):
        becomes("the page", lambda: Http("127.0.0.1:8080").call("GET", "/page")[2].decode(), text)

    def start_agent(self):
        """Not as root, who would leave control groups on the machine; so from a place that everybody may enter."""
        program = shutil.copy(find("nomad"), self.folder)
        os.mkdir(self.path("data"))
        shutil.chown(self.path("data"), "nobody")
        return self.start("nomad", [program, "agent", "-dev", "-log-level=info", f"-data-dir={self.path('data', 'nomad')}",
                                    "-config", self.write("agent.hcl", self.configuration)], user="nobody")

    def registers_itself(self):
        agent = self.start_agent()
        becomes("its healthy services", lambda: (len(self.healthy("nomad")), len(self.healthy("nomad-client"))), (3, 1))
        nomad = Http("127.0.0.1:4646")
        # Its client can become a healthy service before it has registered with its own server.
        becomes("its clients", lambda: [node["Status"] for node in nomad.json("/v1/nodes")], ["ready"])
        node = nomad.json("/v1/nodes")[0]["ID"]
        same(nomad.json(f"/v1/node/{node}")["Attributes"].get("unique.consul.name"), NODE)
        same([line for line in agent.log_text().splitlines() if "upgrade Consul" in line], [])
        return "server and client are healthy services, and it knows the agent"

    def runs_a_job(self):
        self.api("PUT", "/v1/kv/shop/sale", b"on")
        self.run(find("nomad"), "job", "run", "-detach", self.write("shop.hcl", self.job))
        becomes("the job's service", lambda: [(service["Port"], service["Tags"]) for service in self.healthy("web")], [(8080, ["v1"])])
        self.wait_for_page("sale on")
        return "its service is healthy, its template has the key"

    def template_follows(self):
        self.api("PUT", "/v1/kv/shop/sale", b"off")
        self.register("db", 1, 5432)
        self.wait_for_page("sale off, 127.0.1.1:5432")
        self.set_health("db-1", "critical")
        self.wait_for_page("sale off")
        return "a key, an instance and its health"

    def stops_the_job(self):
        self.run(find("nomad"), "job", "stop", "-detach", "shop")
        becomes("the job's instances", lambda: self.api("GET", "/v1/catalog/service/web"), [])
        return "its service is gone"

    def steps(self):
        return [self.registers_itself, self.runs_a_job, self.template_follows, self.stops_the_job]
