"""Nomad's workload identity under default deny: services and tasks exchange Nomad's JWTs for ACL tokens."""

from family import becomes, find, same
from nomad_job import AGENT, JOB, Nomad

# Nomad deregisters services with its agent's token. That token cannot read the job's key.
RULES = """
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
"""
IDENTITIES = """consul {
  server_auto_join = false
  token = "TOKEN"
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}"""


class NomadIdentity(Nomad):
    job = JOB.replace('task "server" {', 'task "server" {\n      consul {}')  # requests a task identity

    def logins(self):
        return self.api("GET", "/v1/acl/tokens?authmethod=nomad-workloads")

    def denies_by_default(self):
        self.deny_by_default()
        block = IDENTITIES.replace("TOKEN", self.token("nomad", RULES))
        self.configuration = AGENT.replace("consul { server_auto_join = false }", block)
        return "Nomad's agent has a token without access to keys"

    def sets_up_the_auth_method(self):
        self.run("env", f"CONSUL_HTTP_TOKEN={self.management}", find("nomad"), "setup", "consul", "-y",
                 "-jwks-url", "http://127.0.0.1:4646/.well-known/jwks.json")
        same(len(self.api("GET", "/v1/acl/binding-rules")), 2)
        return "nomad setup consul creates the method, binding rules, policy and role"

    def workloads_have_tokens(self):
        tokens = self.logins()
        same([one["ServiceName"] for token in tokens for one in token.get("ServiceIdentities", [])], ["web"])
        same([one["Name"] for token in tokens for one in token.get("Roles", [])], ["nomad-default-tasks"])
        return "one for the service and one for the task"

    def workloads_log_out(self):
        def remaining():
            self.run(find("nomad"), "system", "gc")
            return self.logins()
        becomes("the workloads' tokens", remaining, [])
        return "their tokens are deleted"

    def steps(self):
        return [self.denies_by_default, self.registers_itself, self.sets_up_the_auth_method, self.runs_a_job,
                self.workloads_have_tokens, self.template_follows, self.stops_the_job, self.workloads_log_out]
