"""OpenTofu with Consul's provider: every supported resource type and data source, under default deny.

Each file in opentofu/ is applied, updated, imported and destroyed. The plan after each apply must be empty.
"""

import glob
import json
import os
import re
import shutil

from family import AGENT, NODE, Family, fetched, find, same
from harness import expect

CONFIGURATIONS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "opentofu")
# docs/reference/terraform.md has the same list.
UNSUPPORTED = {
    "consul_admin_partition": "Consul Enterprise",
    "consul_license": "Consul Enterprise",
    "consul_namespace": "Consul Enterprise",
    "consul_namespace_policy_attachment": "Consul Enterprise",
    "consul_namespace_role_attachment": "Consul Enterprise",
    "consul_network_area": "Consul Enterprise",
    "consul_network_area_members": "Consul Enterprise",
    "consul_network_segments": "Consul Enterprise",
    "consul_config_entry_v2_exported_services": "Consul's experimental v2 resource API",
}
# The import ID of each type that has an importer. consul_peering is absent: no read returns its token.
IMPORT_IDS = {
    "consul_config_entry": "{kind}/{name}",
    "consul_node": "{name}",
    **{f"consul_{name}": "{id}" for name in (
        "acl_policy", "acl_role", "acl_role_policy_attachment", "acl_token", "acl_token_policy_attachment",
        "acl_token_role_attachment", "certificate_authority", "config_entry_service_defaults",
        "config_entry_service_intentions", "config_entry_service_resolver", "config_entry_service_router",
        "config_entry_service_splitter", "intention", "key_prefix", "prepared_query")},
}
# The provider cannot reproduce some forms of the other resources on import, with Consul either.
IMPORTED_NAMES = ("full", "first", "second")


class Tofu(Family):
    """Runs tofu in the test's folder, without a registry."""

    def version(self):
        return self.run(find("tofu"), "version")

    def begin(self):
        self.start_cluster(NODE, "127.0.0.1")
        self.write("management", self.management)
        self.env.update(CONSUL_HTTP_ADDR=AGENT, CHECKPOINT_DISABLE="1", TF_IN_AUTOMATION="1")
        self.env["TF_DISABLE_PLUGIN_TLS"] = "1"  # saves a key pair for each start of the provider
        return self.version().splitlines()[0]

    def tofu(self, command, *arguments, status=0):
        return self.run(find("tofu"), *command.split(), "-no-color", *arguments, status=status)


class OpentofuProvider(Tofu):
    chained = False

    def begin(self):
        version = super().begin()
        self.env["CONSUL_HTTP_TOKEN"] = self.management
        shutil.copy(os.path.join(CONFIGURATIONS, "provider.tf"), self.folder)
        self.tofu("init", "-plugin-dir", fetched("conda", "plugins"))
        self.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-subj", "/CN=shop.site.test", "-keyout", "shop.key", "-out", "shop.crt")
        self.env.update(TF_VAR_public_key=self.run("openssl", "pkey", "-in", "shop.key", "-pubout"),
                        TF_VAR_private_key=self.run("cat", "shop.key"),
                        TF_VAR_certificate=self.run("cat", "shop.crt"))
        return version

    def state(self):
        with open(self.path("terraform.tfstate")) as file:
            return json.load(file)

    def apply(self):
        return self.tofu("apply", "-auto-approve", "-input=false", "-compact-warnings", "-concise")

    def converge(self, updated):
        self.env["TF_VAR_updated"] = str(updated).lower()
        self.apply()
        plan = self.tofu("plan", "-input=false", "-compact-warnings", "-concise")
        changed = re.findall(r"# (\S+) (?:will|must) be", plan)
        expect("No changes." in plan, f"the plan is not empty for {', '.join(changed)}:\n{plan}")

    def import_again(self):
        """Imports resources after removing them from the state. Nothing may change. Returns their number."""
        state, blocks = self.state(), []
        for resource in list(state["resources"]):
            kind, name = resource["type"], resource["name"]
            if resource["mode"] == "managed" and kind in IMPORT_IDS and name in IMPORTED_NAMES:
                state["resources"].remove(resource)
                for instance in resource["instances"]:
                    key = f'["{instance["index_key"]}"]' if "index_key" in instance else ""
                    import_id = IMPORT_IDS[kind].format(**instance["attributes"])
                    blocks.append(f'import {{\n  to = {kind}.{name}{key}\n  id = "{import_id}"\n}}\n')
        self.write("terraform.tfstate", state)
        self.write("imports.tf", "".join(blocks))
        output = self.apply()
        expect(f"{len(blocks)} imported, 0 added, 0 changed, 0 destroyed" in output,
               f"the import changed resources:\n{output}")
        return len(blocks)

    def exercise(self, name, check=lambda: None):
        """Takes a configuration through its life. `check` runs after the update."""
        for path in [*glob.glob(self.path("terraform.tfstate*")), *glob.glob(self.path("imports.tf"))]:
            os.remove(path)
        shutil.copy(os.path.join(CONFIGURATIONS, f"{name}.tf"), self.path("main.tf"))
        self.converge(updated=False)
        self.converge(updated=True)
        check()
        imported = self.import_again()
        output = self.tofu("destroy", "-auto-approve", "-input=false", "-compact-warnings", "-concise")
        destroyed = re.search(r"Resources: (\d+) destroyed", output)[1]
        return f"{destroyed} resources applied, updated and destroyed without drift; {imported} imported"

    def covers_every_type(self):
        schema = json.loads(self.run(find("tofu"), "providers", "schema", "-json"))
        (provider,) = schema["provider_schemas"].values()
        offered = {("resource", name) for name in provider["resource_schemas"]}
        offered |= {("data", name) for name in provider["data_source_schemas"]}
        covered = set()
        for path in glob.glob(os.path.join(CONFIGURATIONS, "*.tf")):
            with open(path) as file:
                covered.update(re.findall(r'^(resource|data) "(\w+)"', file.read(), re.MULTILINE))
        same(sorted({name for _, name in offered - covered}), sorted(UNSUPPORTED))
        return f"{len(covered)} of {len(offered)} resource types and data sources; the rest are unsupported"

    def acl(self):
        def secret_works():
            headers = {"X-Consul-Token": self.state()["outputs"]["secret"]["value"]}
            same(self.http.call("PUT", "/v1/kv/shop/sale", b"on", headers)[0], 200)
            same(self.http.call("PUT", "/v1/kv/other", b"on", headers)[0], 403)
            self.api("DELETE", "/v1/kv/shop/sale")

        self.meshctl("acl", "secrets", "readable")
        outcome = self.exercise("acl", secret_works)
        same(self.api("GET", "/v1/acl/roles") + self.api("GET", "/v1/acl/auth-methods"), [])
        return outcome

    def catalog(self):
        outcome = self.exercise("catalog")
        same([node["Node"] for node in self.api("GET", "/v1/catalog/nodes")], [NODE])
        same(self.api("GET", "/v1/kv/?keys") or [], [])
        return outcome

    def typed_entries(self):
        outcome = self.exercise("typed_entries")
        same(self.api("GET", "/v1/connect/intentions") + self.api("GET", "/v1/config/service-router"), [])
        return outcome

    def entries(self):
        outcome = self.exercise("entries")
        same(self.api("GET", "/v1/config/api-gateway") + self.api("GET", "/v1/config/mesh"), [])
        return outcome

    def cluster(self):
        east = self.http, self.management
        self.start_cluster("west", "127.0.0.2")
        self.env["TF_VAR_west_token"] = self.management
        self.http, self.management = east
        roots = self.api("GET", "/v1/connect/ca/roots")["Roots"]
        outcome = self.exercise("cluster")
        same(self.api("GET", "/v1/connect/ca/roots")["Roots"], roots)
        return outcome

    def steps(self):
        return [self.covers_every_type, self.acl, self.catalog,
                self.typed_entries, self.entries, self.cluster]
