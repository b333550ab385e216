"""OpenTofu stores and locks its state in the KV store, with the policy in docs/reference/terraform.md."""

import gzip
import json
import os
import re
import subprocess

from family import ROOT, SECONDS_MAX, becomes, find, has, same
from harness import expect
from opentofu_provider import Tofu

CONFIGURATION = """
terraform {
  backend "consul" {}
}
variable "text" { default = "small" }
variable "copies" { default = 1 }
output "text" { value = join("", [for i in range(var.copies) : var.text]) }
"""
VALUE_BYTES_MAX = 512 * 1024


def documented_policy():
    with open(os.path.join(ROOT, "docs", "reference", "terraform.md")) as page:
        return re.search(r'```hcl\n(key "tf/prod".*?)```', page.read(), re.DOTALL)[1]


class OpentofuBackend(Tofu):
    def init(self, path="tf/prod", compressed=False, status=0):
        return self.tofu("init", "-input=false", "-reconfigure", f"-backend-config=path={path}",
                         f"-backend-config=gzip={str(compressed).lower()}", status=status)

    def apply(self, text, copies=1):
        self.tofu("apply", "-auto-approve", "-input=false", f"-var=text={text}", f"-var=copies={copies}")
        expect(self.tofu("output", "-raw", "text") == text * copies, "the state has another output")

    def keys(self):
        return self.api("GET", "/v1/kv/tf/?keys") or []

    def stored(self, key):
        return self.http.call("GET", f"/v1/kv/{key}?raw", headers={"X-Consul-Token": self.management})[2]

    def stores_state(self):
        """Without the rule for workspaces, whose keys the backend lists even if there are none."""
        rules = [rule for rule in documented_policy().splitlines() if "-env:" not in rule]
        self.env["CONSUL_HTTP_TOKEN"] = self.token("state", "\n".join(rules))
        self.write("main.tf", CONFIGURATION)
        self.init()
        self.apply("first")
        same(json.loads(self.stored("tf/prod"))["outputs"]["text"]["value"], "first")
        same(self.keys(), ["tf/prod"])
        return "init and apply need only the state's key, its prefix and sessions on one node"

    def locks(self):
        """The first run holds the lock while it waits for approval."""
        command = [find("tofu"), "apply", "-no-color", "-var=text=second"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, env=self.env, cwd=self.folder) as holder:
            becomes("the lock", lambda: "tf/prod/.lockinfo" in self.keys(), True)
            has(self.tofu("plan", "-input=false", status=1), "Error acquiring the state lock")
            has(holder.communicate("yes\n", SECONDS_MAX)[0], "Apply complete!")
        self.apply("third")
        becomes("the sessions", lambda: self.api("GET", "/v1/session/list"), [])
        return "a second run is rejected until the first one releases the lock"

    def splits_large_state(self):
        self.apply("x" * 1200, copies=1000)
        chunks = json.loads(self.stored("tf/prod"))["chunks"]
        same([len(self.stored(chunk)) for chunk in chunks][:-1], [VALUE_BYTES_MAX] * 2)
        self.apply("small")
        same(self.keys(), ["tf/prod"])
        return "1.2 MB in three chunks, which are deleted when the state shrinks"

    def compresses(self):
        self.init(compressed=True)
        self.apply("compressed")
        same(json.loads(gzip.decompress(self.stored("tf/prod")))["outputs"]["text"]["value"], "compressed")
        return "the value is in gzip format"

    def has_workspaces(self):
        self.env["CONSUL_HTTP_TOKEN"] = self.token("workspaces", documented_policy())
        self.tofu("workspace new", "staging")
        self.apply("staged")
        same(self.keys(), ["tf/prod", "tf/prod-env:staging"])
        same(self.tofu("workspace list").split(), ["default", "*", "staging"])
        self.tofu("workspace select", "default")
        same(self.tofu("output", "-raw", "text"), "compressed")
        self.tofu("workspace delete", "-force", "staging")
        same(self.keys(), ["tf/prod"])
        return "created, listed, kept apart and deleted"

    def cannot_use_other_state(self):
        self.api("PUT", "/v1/kv/tf/production", self.stored("tf/prod"))
        has(self.init("tf/production", status=1), "403")
        return "the token is denied for another path"

    def steps(self):
        return [self.stores_state, self.locks, self.splits_large_state, self.compresses, self.has_workspaces,
                self.cannot_use_other_state]
