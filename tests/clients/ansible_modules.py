"""Ansible's modules consul, consul_kv and consul_session, and its lookup of keys."""

from family import Family, becomes, find, has, same
from harness import DEBIAN_PYTHON

RULES = """
service_prefix "" { policy = "write" }
node_prefix "" { policy = "read" }
key_prefix "shop/" { policy = "write" }
"""


class Ansible(Family):
    secret = None

    def version(self):
        return self.package_version("ansible")

    def task(self, module, **arguments):
        return {f"community.general.{module}": {"token": self.secret, **arguments}}

    def play(self, *tasks):
        play = {"hosts": "localhost", "gather_facts": False, "vars": {"ansible_python_interpreter": DEBIAN_PYTHON}, "tasks": tasks}
        return self.run(find("ansible-playbook"), "--inventory", "localhost,", "--connection", "local", self.write("play.yaml", [play]))

    def keys(self):
        self.deny_by_default()
        self.secret = self.token("ansible", RULES)
        put = self.task("consul_kv", key="shop/sale", value="on")
        look = {"assert": {"that": f"lookup('community.general.consul_kv', 'shop/sale', token='{self.secret}') == 'on'"}}
        has(self.play(put, put, look), "ok=3 ", "changed=1 ")
        has(self.play(self.task("consul_kv", key="shop/", recurse=True, state="absent")), "changed=1 ")
        same(self.api("GET", "/v1/kv/shop/sale"), None)
        return "set, found unchanged the second time, looked up, deleted"

    def services(self):
        self.play(self.task("consul", service_name="web", service_port=8500, tags=["v1"], tcp="127.0.0.1:8500", interval="1s"),
                  self.task("consul", service_name="job", service_port=8082, ttl="1h"))
        becomes("the checks", lambda: {name: check["Status"] for name, check in self.api("GET", "/v1/agent/checks").items()},
                {"service:web": "passing", "service:job": "critical"})
        has(self.play(self.task("consul", service_name="cart", service_port=8081)), "changed=1 ")
        same({name: service["Port"] for name, service in self.api("GET", "/v1/agent/services").items()}, {"web": 8500, "cart": 8081, "job": 8082})
        return "with a check by TCP, by TTL, and without one"

    def sessions(self):
        """While the mesh is open: python3-consul sends no token for sessions."""
        self.play({**self.task("consul_session", name="deploy", delay=0), "register": "made"},
                  self.task("consul_kv", key="shop/lock", value="mine", state="acquire", session="{{ made.session_id }}"))
        session = self.api("GET", "/v1/kv/shop/lock")[0]["Session"]
        same([(row["ID"], row["Name"]) for row in self.api("GET", "/v1/session/list")], [(session, "deploy")])
        self.play(self.task("consul_session", id=session, state="absent"))
        same(self.api("GET", "/v1/kv/shop/lock")[0].get("Session"), None)
        return "a session holds a key until it is removed"

    def steps(self):
        return [self.sessions, self.keys, self.services, self.nothing_refused]
