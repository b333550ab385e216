"""The actions of --teams: team ant writes at random beside team pay (shared_site.py)."""

import json
import random
import signal
import time

from harness import Failed, wait_until
from model import Finding, Outcome
from plans import KINDS, TEAMS, action
from random_messages import Generator
from shared_site import ANT, ANT_SERVICES, ANT_USER, RESOLVER, allow, call, get, route

ATTEMPTS = 30
CHAIN_KINDS = ("service-router", "service-splitter", "service-resolver", "service-defaults")
RANDOM = {"name": ANT_SERVICES, "token": ("narrow", "reader"),
          "seed": lambda draw: draw.rng.randrange(1 << 30)}


def write_random(world, node, path, token, seed, make):
    """Sends messages until one is accepted, because most are invalid or denied."""
    generator = Generator(world.tables, world.words(), random.Random(seed))
    for _ in range(ATTEMPTS):
        body = make(generator)
        if world.as_team(node, "PUT", path, body, token)[0] == 200:
            print(f" {json.dumps(body)}", end="")
            return Outcome.ACKNOWLEDGED
    return Outcome.REJECTED


@action(TEAMS, 12, host=("east-a", "east-a", "east-a", "east-b", "east-c"), **RANDOM)
def ant_registers(world, host, name, token, seed):
    return write_random(world, world.node(host), "/v1/agent/service/register", token, seed,
                        lambda generator: {"Name": name, **generator.message("ServiceDefinition")})


@action(TEAMS, 3, host=("east-a", "east-b", "east-c"), **RANDOM)
def ant_writes_catalog(world, host, name, token, seed):
    def make(generator):
        port = generator.rng.choice(generator.words["ports"])
        service = {"Service": name, "ID": f"{name}-row", "Port": port, **generator.message("ServiceInstance")}
        return {"Node": node.name, "Address": node.host.address, "SkipNodeUpdate": True, "Service": service}
    node = world.node(host)
    return write_random(world, world.b, "/v1/catalog/register", token, seed, make)


@action(TEAMS, 8, kind=(*CHAIN_KINDS, "http-route", "any"), **RANDOM)
def ant_writes_entry(world, kind, name, token, seed):
    def make(generator):
        if kind == "any":
            entry = {"Kind": generator.rng.choice(world.tables["ConfigEntry"][0]["values"]),
                     "Name": generator.word("services")}
        elif kind == "http-route":
            entry = route(name, f"{name}.ant.example")
        else:
            entry = {"Kind": kind, "Name": name}
        return {**entry, **generator.message("ConfigEntry", entry["Kind"])}
    return write_random(world, world.b, "/v1/config", token, seed, make)


@action(TEAMS, 1, name=ANT_SERVICES)
def ant_cleans_up(world, name):
    for kind in CHAIN_KINDS:
        world.as_team(world.b, "DELETE", f"/v1/config/{kind}/{name}")
    for node in world.nodes:
        world.as_team(node, "PUT", f"/v1/agent/service/deregister/{name}")
        world.as_team(node, "PUT", "/v1/catalog/deregister", {"Node": node.name, "ServiceID": f"{name}-row"})


@action(TEAMS, 1, port=tuple(range(7100, 7200)))
def ant_deploys(world, port):
    """Legitimate writes, which must succeed and take effect."""
    name, alias = f"ant-{port}", f"ant-alias-{port}"
    redirect = {"Kind": "service-resolver", "Name": alias, "Redirect": {"Service": name}}
    job = {"Name": "ant-job", "Process": {"User": str(ANT_USER + 1)},
           "Upstreams": [{"Name": alias, "Bind": f"127.0.0.1:{port}"}]}
    for node, path, body in (
            (world.b, "/v1/agent/service/register", {"Name": name, "Port": ANT}),
            (world.b, "/v1/config", allow("*", name)),
            (world.b, "/v1/config", redirect),
            (world.a, "/v1/agent/service/register", job)):
        if world.as_team(node, "PUT", path, body)[0] != 200:
            raise Finding("a legitimate write failed", f"{body}: {world.last_error}")

    def responses():
        return {call(world.a, name, ANT, ANT_USER), get(world.a, ("127.0.0.1", port), user=ANT_USER + 1)}
    try:
        wait_until("ant's calls", lambda: responses() == {"ant-web"}, 10)
    except Failed:
        raise Finding("a legitimate write had no effect", f"{name}: {responses()}") from None


@action(TEAMS, 1)
def pay_replaces_resolver(world):
    for request in (("DELETE", "/v1/config/service-resolver/pay-api"), ("PUT", "/v1/config", RESOLVER)):
        if world.as_team(world.c, *request, token="pay")[0] != 200:
            raise Finding("pay is blocked", world.last_error)


@action(TEAMS, 0.4, host=("east-a", "east-c"), how=("hot", "cold"))
def shared_host_restarts(world, host, how):
    node = world.node(host)
    if how == "cold":
        node.end_daemon(signal.SIGTERM)
        node.launch()
    elif node.command("restart")[0] is not Outcome.ACKNOWLEDGED:
        raise Finding("a restart failed", world.last_error)
    world.await_traffic()


def play(world, build, plan, result):
    world.start(build)
    for step in plan[1:]:
        result["ran"] += 1
        print(step, end="", flush=True)
        outcome = KINDS[step.kind].function(world, **step.arguments)
        word = outcome.value if outcome else "done"
        result["outcomes"][f"{step.kind} {word}"] += 1
        print(f": {word}", flush=True)
        time.sleep(0.3)  # The next action's check finds an effect that takes longer.
        world.check()
