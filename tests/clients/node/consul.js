// node consul.js PART: calls of npm's `consul` to the agent on its usual port. Prints what came out, or fails.
const { deepStrictEqual: same, rejects } = require("node:assert");
const { once } = require("node:events");
const { setTimeout: pause } = require("node:timers/promises");
const Consul = require("consul");

const consul = new Consul();
const MILLISECONDS_MAX = 90000;

async function becomes(probe, wanted) {
  for (const end = Date.now() + MILLISECONDS_MAX; ; await pause(100)) {
    try {
      return same(await probe(), wanted);
    } catch (failure) {
      if (Date.now() > end) throw failure;
    }
  }
}

const ids = (rows) => rows.map((row) => row.Service.ID);

// The library turns the answer false into undefined.
const set = async (options) => (await consul.kv.set(options)) ?? false;

const parts = {
  async keys() {
    same(await consul.kv.get("shop/größe"), undefined);
    same(await set({ key: "shop/größe", value: "groß", flags: 7 }), true);
    const entry = await consul.kv.get("shop/größe");
    same([entry.Value, entry.Flags], ["groß", 7]);
    same(await set({ key: "shop/größe", value: "klein", cas: entry.ModifyIndex + 1 }), false);
    same(await consul.kv.keys("shop/"), ["shop/größe"]);
    await consul.kv.del({ key: "shop/", recurse: true });
    same(await consul.kv.get({ key: "shop/", recurse: true }), undefined);
    return "names and values beyond ASCII, flags, compare and set";
  },

  async sessions() {
    const first = (await consul.session.create({ name: "first", ttl: "600s", lockdelay: "0s" })).ID;
    const second = (await consul.session.create()).ID;
    const acquire = (session) => set({ key: "lock", value: "", acquire: session });
    same([await acquire(first), await acquire(second)], [true, false]);
    same((await consul.session.renew(first))[0].Name, "first");
    await consul.session.destroy(first);
    same([await consul.session.get(first), await acquire(second)], [undefined, true]);
    return "a lock passes on when its session ends";
  },

  async services() {
    const healthy = async () => ids(await consul.health.service({ service: "web", passing: true, tag: "v1" }));
    await consul.agent.service.register({ name: "web", port: 8080, tags: ["v1"], meta: { team: "shop" }, check: { name: "alive", ttl: "1h" } });
    await consul.agent.check.pass("service:web");
    await becomes(healthy, ["web"]);
    same((await consul.catalog.service.nodes("web"))[0].ServiceMeta, { team: "shop" });
    await consul.agent.service.maintenance({ id: "web", enable: true });
    await becomes(healthy, []);
    await consul.agent.service.deregister("web");
    await becomes(async () => "web" in (await consul.catalog.service.list()), false);
    return "registered, healthy, in maintenance, gone";
  },

  async watch() {
    const watch = consul.watch({ method: consul.health.service, options: { service: "cart" } });
    const next = async () => ids((await once(watch, "change"))[0]);
    same(await next(), []);
    same((await Promise.all([next(), consul.agent.service.register("cart")]))[0], ["cart"]);
    same((await Promise.all([next(), consul.agent.service.deregister("cart")]))[0], []);
    watch.end();
    return "one event for each change";
  },

  async transactions() {
    const write = { KV: { Verb: "set", Key: "both/a", Value: btoa("1") } };
    await rejects(consul.transaction.create([write, { KV: { Verb: "get", Key: "both/missing" } }]), { statusCode: 409 });
    same(await consul.kv.get("both/a"), undefined);
    await consul.transaction.create([write]);
    same((await consul.kv.get("both/a")).Value, "1");
    return "all or nothing";
  },

  async queries_and_events() {
    await consul.agent.service.register("db");
    const query = await consul.query.create({ name: "dbs", service: { service: "db", onlypassing: true } });
    await becomes(async () => ids((await consul.query.execute(query.ID)).Nodes), ["db"]);
    await consul.event.fire("deploy", "v2");
    await becomes(async () => (await consul.event.list("deploy")).map((event) => event.Payload), ["v2"]);
    return "a prepared query finds its instance, an event arrives";
  },

  async cluster() {
    same(await consul.status.peers(), [await consul.status.leader()]);
    same((await consul.agent.members()).map((member) => member.Name), [(await consul.agent.self()).Config.NodeName]);
    return "leader, peers, members";
  },
};

parts[process.argv[2]]().then((outcome) => {
  console.log(outcome);
  consul.destroy();
});
