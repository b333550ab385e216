"""A relay that makes Consul 1.8.7 respond as Consul 1.21 does, on the endpoints that `meshctl migrate` reads.

Connect is off. The errors and shapes follow Consul's agent/consul/intention_endpoint.go,
connect_ca_endpoint.go and config_endpoint.go, agent/rpc/peering/service.go and agent/structs.
"""

import http.server
import json
import threading

from access_probes import read_all, rule
from harness import Http

VERSION = "1.21.0"
CONNECT_OFF = 500, "Connect must be enabled in order to use this endpoint"
PEERING_OFF = 500, "rpc error: code = FailedPrecondition desc = peering must be enabled to use this endpoint"
NEWER_KINDS = ("service-intentions", "mesh", "exported-services", "sameness-group", "api-gateway",
               "http-route", "tcp-route", "inline-certificate", "file-system-certificate", "jwt-provider")
READ_ONLY = {"ID": "00000000-0000-0000-0000-000000000002", "Name": "builtin/global-read-only",
             "Rules": 'acl = "read"', "ModifyIndex": 1}
RESOLVER_SETTINGS = ("ACLDefaultPolicy", "ACLDownPolicy", "ACLPolicyTTL", "ACLRoleTTL", "ACLTokenTTL")
TEMPLATES = {
    "builtin/service": (rule("service", "{{.Name}}", "write")
                        + rule("service", "{{.Name}}-sidecar-proxy", "write") + read_all("service", "node")),
    "builtin/dns": read_all("node", "service", "query"),
    # The mesh's version of this template also grants node:write.
    "builtin/nomad-client": read_all("agent", "node", "key") + rule("service_prefix", "", "write"),
}


class NewerConsul:
    def __init__(self, address):
        self.consul = Http(f"{address}:8500")
        self.responses = {"peerings": PEERING_OFF} | {f"config/{kind}": (200, []) for kind in NEWER_KINDS}
        self.templated = {}  # the policies that stand for a templated policy, by ID
        relay = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, index, content = relay.respond(self.command, self.path, body, self.headers)
                self.send_response(status)
                if index:
                    self.send_header("X-Consul-Index", index)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_PUT = do_GET

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer((address, 0), Handler)
        server.handle_error = lambda *_: None  # sync abandons a request when it is stopped
        self.address = f"{address}:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def create_token(self, server, template, name=None):
        """Consul 1.8.7 enforces the template's rules as a policy, which the relay shows as the template."""
        rules = TEMPLATES[template].replace("{{.Name}}", name or "")
        policy = server.api("PUT", "acl/policy", {"Name": template.replace("/", "-"), "Rules": rules})
        self.templated[policy["ID"]] = {"TemplateID": policy["ID"], "TemplateName": template,
                                        **({"TemplateVariables": {"name": name}} if name else {})}
        return server.api("PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]

    def respond(self, method, target, body, headers):
        path = target.removeprefix("/v1/").split("?")[0]
        fixed = CONNECT_OFF if path.startswith("connect/") else self.responses.get(path)
        if fixed:
            status, content = fixed
            return status, None, (json.dumps(content) if status == 200 else content).encode()
        templates = path == "acl/templated-policies"  # it fails as the list of policies does
        status, received, content = self.consul.call(
            method, "/v1/acl/policies" if templates else target, body or None,
            {"X-Consul-Token": headers.get("X-Consul-Token", "")}, 120)
        if status == 200 and method == "GET":
            content = json.dumps(self.reshape(path, json.loads(content))).encode()
        if path == "acl/policy/" + READ_ONLY["ID"]:
            status, content = 200, json.dumps(READ_ONLY).encode()
        return status, received.get("x-consul-index"), content

    def reshape(self, path, value):
        if path == "agent/self":
            config = value["DebugConfig"]
            config["ACLResolverSettings"] = {name: config.pop(name) for name in RESOLVER_SETTINGS}
            config |= {"Version": VERSION, "DefaultIntentionPolicy": ""}
            value["Config"] |= {"Version": VERSION, "PrimaryDatacenter": config["PrimaryDatacenter"]}
        elif path == "acl/templated-policies":
            return {name: {"TemplateName": name, "Schema": "", "Template": text}
                    for name, text in TEMPLATES.items()}
        elif path == "acl/policies":
            return [READ_ONLY, *(policy for policy in value if policy["ID"] not in self.templated)]
        elif path.startswith("acl/token/"):
            links = value.pop("Policies", [])
            value["Policies"] = [link for link in links if link["ID"] not in self.templated]
            value["TemplatedPolicies"] = [self.templated[link["ID"]]
                                          for link in links if link["ID"] in self.templated]
        elif path.startswith("catalog/node/") and value:
            value["Node"] |= {"PeerName": "", "Locality": None}
            for service in value["Services"].values():
                service |= {"PeerName": "", "Locality": None, "SocketPath": ""}
                service["Proxy"] |= {"Mode": "", "TransparentProxy": {}}
        elif path in ("config/service-defaults", "config/proxy-defaults"):
            return [entry | {"TransparentProxy": {}, "Hash": 2**63 + 1} for entry in value]
        elif path == "query":
            for query in value:
                query["Service"] |= {"Peer": "", "SamenessGroup": ""}
                query["Service"]["Failover"]["Targets"] = None
        return value
