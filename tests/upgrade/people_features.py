"""A step that lets a person in while released agents are members."""

import dataset
from echo_clients import connects, eventually, rejected
from harness import expect
from people_calls import DirectClient, working
from people_site import ForwardingAddress, Workstation
from security_features import ECHO_PORT

PERSON = "person/dave"
GRANTS = "/v1/mesh/grants"
ON_UPGRADED, ON_RELEASED = "people-upgraded", "people-released"


class PeopleFeatures:
    """The first backend is upgraded, and forwards. The second one and `agent` run the release."""

    def __init__(self, mesh):
        self.mesh, self.server = mesh, mesh.server
        self.upgraded, self.released = mesh.backends
        self.services = {ON_UPGRADED: self.upgraded, ON_RELEASED: self.released}

    def people_with_released_agents(self):
        self.let_a_person_in()
        reason = self.expect_only_upgraded_destinations()
        self.expect_working_released_agents()
        self.clean_up()
        return reason

    def let_a_person_in(self):
        address = ForwardingAddress(self.upgraded)
        self.mesh.switch(self.upgraded, self.mesh.new)
        self.workstation = Workstation(self.mesh.spares[1].host, self.mesh.new, address)
        error = rejected(self.server, "people", "enable", self.released.name)
        expect("older release" in error, error)
        self.server.ctl("people", "enable", self.upgraded.name)
        self.token = self.server.ctl_json("acl", "token", "create", "--person", "dave")
        for service, host in self.services.items():
            host.http.put("/v1/agent/service/register", {"Name": service, "Port": ECHO_PORT})
            eventually("the registration", lambda: self.server.http.json(f"/v1/catalog/service/{service}"))
            self.server.ctl("intentions", "allow", PERSON, service)
        self.server.ctl("intentions", "allow", "person/*", ON_RELEASED, "--for", "1h", "--why", "test")
        self.server.ctl("rollout", "--wait", "--timeout", "25s")

    def expect_only_upgraded_destinations(self):
        direct, secret = DirectClient(self.workstation), self.token["SecretID"]
        working(eventually("the person connects", lambda: direct.upgrade(secret, ON_UPGRADED)[0])).close()
        reason = direct.refusal(secret, ON_RELEASED)
        expect(f"{self.released.name}, whose meshd is too old" in reason, reason)
        client = 'exec 3<>"/dev/tcp/$MESH_FORWARD_HOST/$MESH_FORWARD_PORT"; echo ping >&3; read -r <&3'
        session = self.workstation.session(secret)
        status, _, error = session.ctl("forward", ON_RELEASED, "--", "bash", "-c", client, check=False)
        expect(status != 0 and "too old" in error, f"{status}: {error}")
        return reason.strip()

    def expect_working_released_agents(self):
        """They restart with these rules on disk, admit nobody by them, and apply later rules."""
        self.mesh.switch(self.released, self.mesh.old)
        caller = self.mesh.agent
        eventually("the name resolves", lambda: caller.dig(f"{ON_RELEASED}.mesh"))
        expect(not connects(caller, ON_RELEASED, ECHO_PORT), "a rule for people admits a host")
        self.server.ctl("intentions", "allow", f"node/{caller.name}", ON_RELEASED)
        eventually("a later rule applies", lambda: connects(caller, ON_RELEASED, ECHO_PORT))
        management = {"X-Consul-Token": self.mesh.token}
        for path in ("connect/intentions", f"config/service-intentions/{ON_RELEASED}", "acl/tokens",
                     "mesh/grants", "mesh/history"):
            status, _, body = caller.http.call("GET", f"/v1/{path}", None, management)
            expect(status == 200, f"{path} on the released agent: {status} {body[:200]}")
        status = caller.http.call("PUT", "/v1/kv/person", b"1", {"X-Consul-Token": self.token["SecretID"]})[0]
        expect(status == 403, f"a person's token writes a key, with the status {status}")

    def clean_up(self):
        self.server.ctl("intentions", "revoke", "person/*", ON_RELEASED)
        self.server.ctl("intentions", "delete", f"node/{self.mesh.agent.name}", ON_RELEASED)
        for service, host in self.services.items():
            self.server.ctl("intentions", "delete", PERSON, service)
            host.http.put(f"/v1/agent/service/deregister/{service}")
            eventually("the removal", lambda: not self.server.http.json(f"/v1/catalog/service/{service}"))
        self.server.ctl("acl", "token", "delete", self.token["AccessorID"])
        self.server.ctl("people", "disable", self.upgraded.name)
        self.upgraded.remove_service_file("forward")
        self.mesh.switch(self.upgraded, self.mesh.new)
        self.mesh.accept_history_of(self.services)
        grants = self.server.http.json(GRANTS)  # a revoked grant stays listed
        others = [grant for grant in grants if grant["DestinationName"] != ON_RELEASED]
        changes = list(dataset.differences(self.mesh.data[GRANTS], others))
        expect(not changes, changes)
        self.mesh.data[GRANTS] = grants
