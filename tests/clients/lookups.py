"""dig, kdig and drill, each with a DNS parser of its own, read the agent's answers."""

import re

from family import NODE, Family, becomes, find, has, same

MANY = 100


class Lookup(Family):
    chained = False
    version_option = "-v"
    program, tcp, plain_udp, edns = None, "+tcp", ["+noedns", "+ignore"], ["+bufsize=4096", "+ignore"]

    def version(self):
        return self.run(find(self.program), self.version_option)

    def ask(self, name, kind, *options):
        text = self.run(find(self.program), "-p", "8600", *options, "@127.0.0.1", name, kind)
        same(re.findall(r"(?i).*(?:malformed|mismatch|extra bytes|FORMERR).*", text), [])
        return text

    def data(self, name, kind, *options, of=None):
        """Of all records of the type, in any section."""
        return sorted(re.findall(rf"(?m)^[^;\s]\S*\s+\d+\s+IN\s+{of or kind}\s+(.*)$", self.ask(name, kind, *options)))

    def kinds_of_records(self):
        self.register("web", 1, 8081)
        self.register("web", 2, 8082, Address="fd00::2")
        becomes("SRV", lambda: [record.split()[2] for record in self.data("_web._tcp.service.consul", "SRV")], ["8081", "8082"])
        same(self.data("web.service.consul", "SRV", of="A"), ["127.0.1.1"])
        same(self.data("web.service.dc1.consul", "A", self.tcp), ["127.0.1.1"])
        same(self.data("WeB.sErViCe.CoNsUl", "AAAA"), ["fd00::2"])
        same(self.data("1.0.0.127.in-addr.arpa", "PTR"), [f"{NODE}.node.dc1.consul."])
        same([len(self.data("consul", kind)) for kind in ("SOA", "NS")], [1, 1])
        return "A, AAAA, SRV with its addresses, PTR, SOA and NS"

    def what_is_not_there(self):
        has(self.ask("nothing.service.consul", "A"), "NXDOMAIN", "SOA")
        has(self.ask(f"{NODE}.node.consul", "MX"), "NOERROR", "ANSWER: 0", "SOA")
        has(self.ask("example.org", "A"), "REFUSED")
        return "no such name and no such type, with SOA; other domains are refused"

    def large_answers(self):
        for number in range(1, MANY + 1):
            self.register("many", number, 8080)
        becomes("SRV by TCP", lambda: len(self.data("many.service.consul", "SRV", self.tcp)), MANY)
        same(len(self.data("many.service.consul", "A", *self.edns)), MANY)
        has(re.search(r"(?i);; flags:([^;]*)", self.ask("many.service.consul", "A", *self.plain_udp))[1].split(), "tc")
        return f"{MANY} instances by TCP and by EDNS; without either the answer says that it is cut"

    def steps(self):
        return [self.kinds_of_records, self.what_is_not_there, self.large_answers]


class Dig(Lookup):
    program = "dig"


class Kdig(Lookup):
    program, version_option = "kdig", "-V"


class Drill(Lookup):
    program, tcp, plain_udp, edns = "drill", "-t", [], ["-b", "4096"]
