"""What an operator does. Each action records its outcome in the model, and returns it."""

import contextlib
import json
import signal
import string
from pathlib import Path

import traffic
from model import Finding, Outcome, verdicts
from plans import Draw, action, size
from world import SERVICES, Unavailable

# From docs/reference/limits.md.
SERVICES_MAX = 4096
TAGS_MAX = 256
ROUTES_MAX = 256
ENTRIES_MAX = 4096
EXPORTS_MAX = 4096
VALUE_BYTES_MAX = 512 << 10
SOURCES_MAX = 4096  # roughly what fits in one entry

ACKNOWLEDGED = Outcome.ACKNOWLEDGED
PREFIXES = ("red", "green", "blue")
SERVICE_NAMES = tuple(SERVICES)


def some_service(draw):
    role = draw.host(("a", "b", "c"))[-1]
    return draw.rng.choice([name for name in SERVICES if SERVICES[name][0] == role])


def last_changes(server):
    """The indexes of the history's last two changes."""
    entries = server.read("/v1/mesh/history?undoable&limit=2", timeout=server.site.timeout / 4)["Entries"]
    return [0, 0, *(entry["Index"] for entry in entries)][-2:]


def change(site, changes, write, undoable=True):
    """Calls write(server), and remembers where the history has the change if that is unambiguous."""
    server, delta, before = site.server(), site.ledger.delta(changes), None
    if undoable and delta and site.ledger.doubts.keys().isdisjoint(changes):
        with contextlib.suppress(Unavailable):
            before = last_changes(server)[1]
    outcome = write(server)
    site.ledger.record(changes, outcome)
    if before is not None and outcome is ACKNOWLEDGED:
        with contextlib.suppress(Unavailable):
            previous, index = last_changes(server)
            if previous == before < index:
                site.changes.append((index, delta))
    return outcome


def put_entry(site, key, value, kind, **fields):
    """Writes the configuration entry, or deletes it if the model's value is None."""
    def write(server):
        if value is None:
            return server.write("DELETE", f"/v1/config/{kind}/{key[1]}")
        return server.write("PUT", "/v1/config", {"Kind": kind, "Name": key[1], **fields})
    return change(site, {key: value}, write)


def set_exports(site, names, exported):
    verb = "export" if exported else "unexport"
    return change(site, {("export", name): exported or None for name in names},
                  lambda server: server.command("peer", verb, site.peer_name, *names)[0])


def initial_policy(world):
    """Everything is exported and allowed, so that most later changes take access away."""
    for site in world.sites.values():
        outcomes = [put_entry(site, ("defaults", name), True, "service-defaults", Protocol="http")
                    for name in ("api", "admin")]
        outcomes.append(set_exports(site, SERVICE_NAMES, True))
        outcomes += [intention(world, site.name, source, "*", "allow") for source in ("*", "peer/*")]
        site.changes.clear()
        site.policy_changed()
        yield from outcomes


# ---- policy and routes ----

@action("always", 2, site=Draw.site, source=("web", "web", "peer/web", "peer/web", "*", "peer/*"),
        service=lambda draw: "*" if draw.rng.random() < 0.1 else some_service(draw),
        verdict=("deny", "deny", "deny", "allow", "allow", "delete"))
def intention(world, site, source, service, verdict):
    site = world.sites[site]
    source = source.replace("peer/", f"peer/{site.peer_name}/")
    path = f"/v1/connect/intentions/exact?source={source}&destination={service}"
    key = ("intention", source, service)
    if verdict == "delete":
        return change(site, {key: None}, lambda server: server.write("DELETE", path))
    return change(site, {key: verdict}, lambda server: server.write("PUT", path, {"Action": verdict}))


@action("always", 5, site=Draw.site, source=("web", "web", "peer/web"), service=some_service)
def toggle(world, site, source, service):
    """Denies a call that is allowed, or the reverse. Many other random rules change no verdict."""
    caller = world.sites[site].sources[source != "web"]
    is_allowed = True in verdicts(world.sites[site].ledger.possible, caller, service)
    return intention(world, site, source, service, "deny" if is_allowed else "allow")


@action("bulk", site=Draw.site, count=size(SOURCES_MAX))
def many_intentions(world, site, count):
    """Replaces the callers of one service."""
    site, sources = world.sites[site], [f"caller-{number}" for number in range(count + 1)]
    changes = {key: None for key in site.ledger.keys("intention") if key[2] == "crowded"}
    changes.update({("intention", source, "crowded"): "allow" for source in sources})
    entry = {"Kind": "service-intentions", "Name": "crowded",
             "Sources": [{"Name": source, "Action": "allow"} for source in sources]}
    return change(site, changes, lambda server: server.write("PUT", "/v1/config", entry), undoable=False)


@action("bulk", 0.5, site=Draw.site, count=size(ENTRIES_MAX))
def many_entries(world, site, count):
    """Writes or deletes configuration entries, one at a time, until this many remain."""
    site = world.sites[site]
    server, wanted = site.server(), {("defaults", f"entry-{number}") for number in range(count)}
    present = {key for key in site.ledger.values if key[0] == "defaults" and key[1] not in SERVICES}
    for key in sorted(wanted ^ present):
        if key in wanted:
            outcome = server.write("PUT", "/v1/config", {"Kind": "service-defaults", "Name": key[1]})
        else:
            outcome = server.write("DELETE", f"/v1/config/service-defaults/{key[1]}")
        site.ledger.record({key: key in wanted or None}, outcome)
        if outcome is not ACKNOWLEDGED:
            return outcome
    return ACKNOWLEDGED


@action("bulk", site=Draw.site, prefix=PREFIXES, count=size(EXPORTS_MAX), state=("on", "on", "off"))
def many_exports(world, site, prefix, count, state):
    """Exports, or stops exporting, names that `reload` gives to the services of host a."""
    names = [f"{prefix}-a-{number}" for number in range(count + 1)]
    return set_exports(world.sites[site], names, state == "on")


@action("always", 2, site=Draw.site, service=some_service, state=("on", "off"))
def export(world, site, service, state):
    return set_exports(world.sites[site], [service], state == "on")


@action("routes", 2, site=Draw.site, to=("admin", "admin", "api", "none"), count=size(ROUTES_MAX - 1))
def router(world, site, to, count):
    """Routes api's /admin/ to a service, after this many routes that match no request."""
    prefixes = [*(f"/unused-{number}/" for number in range(count)), "/admin/"]
    routes = [{"Match": {"HTTP": {"PathPrefix": prefix}}, "Destination": {"Service": to}}
              for prefix in prefixes]
    value = None if to == "none" else (to, len(routes))
    return put_entry(world.sites[site], ("router", "api"), value, "service-router", Routes=routes)


@action("routes", 2, site=Draw.site, to=("datacenters", "redirect", "targets", "none"))
def resolver(world, site, to):
    """Points a name without instances at the peer's db, by a redirect or by either form of failover."""
    site = world.sites[site]
    remote = {"Service": "db", "Peer": site.peer_name}
    fields = {"redirect": {"Redirect": remote}, "targets": {"Failover": {"*": {"Targets": [remote]}}},
              "datacenters": {"Failover": {"*": {"Service": "db", "Datacenters": [site.peer_name]}}}}
    value = None if to == "none" else to
    return put_entry(site, ("resolver", traffic.ALIAS), value, "service-resolver", **fields.get(to, {}))


@action("undo", 3, site=Draw.site, back=(1, 1, 2, 2, 3, 5))
def undo(world, site, back):
    """Undoes the most recent change, or an earlier one. The product may refuse."""
    site = world.sites[site]
    if not site.changes:
        raise Unavailable("nothing has changed")
    index, delta = site.changes[-back:][0]
    outcome, _ = site.server().command("history", "undo", index, "--why", "a mistake")
    site.ledger.undo(delta, outcome)
    return outcome


@action("keys", 3, site=Draw.site, key=("a", "b", "c"), letter=tuple(string.ascii_lowercase),
        bytes=size(VALUE_BYTES_MAX))
def put_key(world, site, key, letter, bytes):
    """A size of 0 deletes the key."""
    request = ("PUT", f"/v1/kv/{key}", letter.encode() * bytes) if bytes else ("DELETE", f"/v1/kv/{key}")
    return change(world.sites[site], {("kv", key): (letter, bytes) if bytes else None},
                  lambda server: server.write(*request), undoable=False)


@action("replication", 2, site=Draw.site, mode=("full", "subscriptions", "subscriptions", "auto"))
def replication(world, site, mode):
    site = world.sites[site]
    outcome = site.server().write("PUT", "/v1/operator/replication", {"Replication": mode})
    site.replication.record({("replication",): mode}, outcome)
    return outcome


# ---- one host's services and daemon ----

def usable_node(world, host):
    node = world.node(host)
    if not node.usable:
        raise Unavailable(f"{node.name} is not running")
    return node


def listening_port(node):
    return next(port for role, port, _ in SERVICES.values() if role == node.role)


@action("services", 3, host=lambda draw: draw.host(("a", "b", "c")), prefix=PREFIXES,
        count=size(SERVICES_MAX - 3), tags=size(TAGS_MAX))
def reload(world, host, prefix, count, tags):
    """Replaces the services that a host has beside its usual ones. A new prefix renames them all."""
    node = usable_node(world, host)
    path = Path(node.conf_dir, "generated.yaml")
    previous = path.read_text() if path.exists() else "{}"
    names = [f"{prefix}-{node.role}-{number}" for number in range(count)]
    services = [{"name": name, "port": listening_port(node)} for name in names]
    for service in services[:1]:
        service["tags"] = [f"tag-{number}" for number in range(tags)]
    path.write_text(json.dumps({"services": services}))

    def request_reload():
        return node.write("PUT", "/v1/agent/reload")
    outcome = request_reload()
    if outcome is ACKNOWLEDGED:
        node.generated = names
    else:
        path.write_text(previous)
    if outcome is Outcome.UNKNOWN:
        world.unfinished[f"the reload of {node.name}"] = lambda: request_reload() is ACKNOWLEDGED
    return outcome


@action("services", host=Draw.agent, name=("x", "y"), version=(0, 1, 2, 3))
def register(world, host, name, version):
    """Registers a service through the agent's API. Version 0 deregisters it."""
    node = usable_node(world, host)
    name, port = f"job-{name}", listening_port(node)
    if version:
        definition = {"Name": name, "Port": port, "Meta": {"version": str(version)}}
        outcome = node.write("PUT", "/v1/agent/service/register", definition)
    else:
        outcome = node.write("PUT", f"/v1/agent/service/deregister/{name}")
    node.registrations.record({("registration", name): str(version) if version else None}, outcome)
    return outcome


@action("always", 3, host=Draw.host)
def restart(world, host):
    """A graceful replacement, which the product may refuse."""
    node = usable_node(world, host)
    outcome, _ = node.command("restart", "--run-dir", node.host.path("run"), timeout=60)
    node.await_api()
    return outcome


@action("replacements", 1.5, host=Draw.host)
def stop_and_start(world, host):
    node = usable_node(world, host)
    node.end_daemon(signal.SIGTERM)
    node.await_api()


# ---- rotations ----

@action("rotations", 2, site=Draw.site)
def rotate_ca(world, site):
    site = world.sites[site]
    server = site.server()
    site.rotated_ca = True
    site.discard_copies_if_root_expires()
    return server.command("ca", "rotate")[0]


@action("rotations", site=Draw.site)
def revoke_old_root(world, site):
    site = world.sites[site]
    server = site.server()
    old = [root["ID"] for root in server.read("/v1/connect/ca/roots")["Roots"] if not root["Active"]]
    if not old:
        raise Unavailable("there is no old root")
    site.discard_copies(site.nodes)  # As documented, hosts would have to join again after restoring one.
    return server.command("ca", "revoke", old[0])[0]


@action("rotations", site=Draw.site)
def rotate_gossip_key(world, site):
    site = world.sites[site]
    server = site.server()
    site.discard_copies(site.nodes)  # As documented, they have the wrong key from now on.
    return server.command("keyring", "rotate", timeout=15)[0]


# ---- restores and replacements ----

def saved_file(site, kind):
    return site.world.folder / f"{site.name}.{kind}"


def passphrase_flag(world):
    path = world.folder / "passphrase"
    path.write_text("correct horse battery\n")
    return "--passphrase-file", path


def save(site, kind, write):
    draft = saved_file(site, "draft")
    draft.unlink(missing_ok=True)
    outcome, _ = write(site.server(), draft)
    if outcome is ACKNOWLEDGED:
        draft.rename(saved_file(site, kind))
        site.saved[kind] = site.ledger.saved()
    return outcome


def saved_ledger(site, kind):
    if kind not in site.saved:
        raise Unavailable(f"there is no {kind}")
    return site.saved[kind]


@action("snapshots", 2, site=Draw.site)
def save_snapshot(world, site):
    return save(world.sites[site], "snapshot", lambda server, file: server.command("snapshot", "save", file))


@action("snapshots", 2, site=Draw.site)
def restore_snapshot(world, site):
    site = world.sites[site]
    saved = saved_ledger(site, "snapshot")
    outcome, _ = site.server().command("snapshot", "restore", saved_file(site, "snapshot"))
    site.ledger.rewind(saved, outcome)
    return outcome


@action("backups", 2, site=Draw.site)
def save_backup(world, site):
    site = world.sites[site]
    if not all(node.joined for node in site.nodes):
        raise Unavailable("a host is being replaced")
    return save(site, "backup", lambda server, file: server.command(
        "backup", "save", file, *passphrase_flag(world), *server.place))


def rejoin(node):
    """Removes what the cluster knows of an erased host, and joins it again."""
    def resume():
        removal, _ = node.site.server().command("cluster", "remove", node.name)
        if removal is Outcome.UNKNOWN:
            return False
        node.empty("data")
        return node.site.join(node)
    node.site.world.unfinished[f"the join of {node.name}"] = resume


@action("backups", 1.5, site=Draw.site)
def restore_backup(world, site):
    """All servers lose their disks. One is restored, and the others join it."""
    site = world.sites[site]
    saved, (first, *others) = saved_ledger(site, "backup"), site.servers
    for server in site.servers:
        server.erase()
    restore = ["backup", "restore", saved_file(site, "backup"), "--yes", "--no-start",
               *passphrase_flag(world), *first.place]
    outcome, _ = first.command(*restore, timeout=60)
    if outcome is not ACKNOWLEDGED and "--trust-clock" in world.last_error:  # saved under a wrong clock
        outcome, _ = first.command(*restore, "--trust-clock", timeout=60)
    if outcome is not ACKNOWLEDGED:
        raise Finding("lost change (backup)", f"{first.name} cannot restore its backup: {world.last_error}")
    site.rewind(saved)
    first.joined = True
    first.await_api()
    for server in others:
        rejoin(server)
    world.finish_procedures()
    return outcome


@action("replacements", 1.5, host=Draw.host)
def replace_host(world, host):
    """A host loses its disk and joins again under its name. A server does so only if two others can vote."""
    node = world.node(host)
    if node.verb == "server":
        servers = node.site.server().read("/v1/operator/raft/configuration")["Servers"]
        if sum(server["Voter"] for server in servers) < 3 or not all(s.joined for s in node.site.servers):
            raise Unavailable("the cluster cannot lose a server")
    # As documented, the host would have to join again after a restore.
    node.site.discard_copies(node.site.servers if len(node.site.servers) == 1 else ())
    node.erase()
    rejoin(node)
    world.finish_procedures()
    node.await_api()
