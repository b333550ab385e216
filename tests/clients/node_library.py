"""npm's `consul`; the calls are in node/consul.js."""

import os

from family import Family, fetched


class NodeConsul(Family):
    chained = False

    def version(self):
        self.env["NODE_PATH"] = fetched("node", "node_modules")
        return self.run("node", "--print", "require('consul/package.json').version")

    def part(self, name):
        def step():
            return self.run("node", os.path.join(os.path.dirname(__file__), "node", "consul.js"), name).strip()
        step.__name__ = name
        return step

    def steps(self):
        return [self.part(name) for name in ("keys", "sessions", "services", "watch", "transactions", "queries_and_events", "cluster")]
