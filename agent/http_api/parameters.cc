#include <algorithm>
#include <array>

#include "agent/http_api/routes.h"

namespace mesh::agent {
namespace {

constexpr std::array kParameters = {
    Parameter{"acquire", "locks the key for the session with this ID; false: another one has it, or a lock-delay is on it"},
    Parameter{"address", "ADDRESS:PORT of its RPC"},
    Parameter{"at", "a time, or how long ago"},
    Parameter{"authmethod", "only those of this auth method"},
    Parameter{"by", "source or destination: what `name` is"},
    Parameter{"cached", "from what this agent knows, as `stale`; tells its age in seconds (`Age`)"},
    Parameter{"cas", "only if the entry's ModifyIndex is this; 0: only if there is none"},
    Parameter{"cgroup", "id of a cgroup (version 2): the inode of its folder"},
    Parameter{"change", "its Index in the history"},
    Parameter{"connect", "instances as `catalog/connect` has them"},
    Parameter{"consistent", "the leader confirms with a quorum first"},
    Parameter{"dc", "datacenter; another one than the agent's is refused"},
    Parameter{"destination", "service called, or *"},
    Parameter{"drill", "tell what would happen, and change nothing"},
    Parameter{"enable", "true or false"},
    Parameter{"expanded", "with its policies and roles in full"},
    Parameter{"filter", "only elements for which this expression holds: [below](#filters)"},
    Parameter{"flags", "a number kept with the value"},
    Parameter{"for", "ends after this time, at most and by default 1h"},
    Parameter{"force", "also if a host that lives is cut off by it until it reaches a server"},
    Parameter{"format", "of health: text for one word; of metrics: prometheus"},
    Parameter{"from", "a time, or how long ago"},
    Parameter{"global", "there is one datacenter: no effect"},
    Parameter{"hash", "wait until the ContentHash is another than this"},
    Parameter{"header", "of an HTTP request, NAME:VALUE; may be repeated"},
    Parameter{"headers", "shown, too, without credentials"},
    Parameter{"id", "node id, name or number of a server"},
    Parameter{"index", "wait until there is something newer than this index"},
    Parameter{"keys", "keys alone"},
    Parameter{"kind", "node, service, check, intention, grant, the kind of an entry, token, policy, role, member or cluster"},
    Parameter{"limit", "so many at most"},
    Parameter{"local-only", "there is one datacenter: no effect"},
    Parameter{"logjson", "a JSON object a line"},
    Parameter{"loglevel", "trace, debug, info, warn or error; default info"},
    Parameter{"merge-central-config", "services are shown as they were registered, which is all there is: no effect"},
    Parameter{"method", "of an HTTP request: GET"},
    Parameter{"name", "only events of this name; of rules: the service, may be repeated"},
    Parameter{"near", "nearest first, by the round trips from this node: its name, or _agent"},
    Parameter{"node", "only nodes whose name this pattern matches; of the history: this node"},
    Parameter{"node-meta", "only nodes with this pair, KEY:VALUE; may be repeated"},
    Parameter{"note", "output of the check"},
    Parameter{"passing", "only instances whose checks all pass"},
    Parameter{"path", "of an HTTP request; of a tap, its beginning, as routes have rewritten it"},
    Parameter{"policy", "only those with the policy of this ID"},
    Parameter{"pretty", "indented JSON"},
    Parameter{"prune", "no effect: it is gone anyway"},
    Parameter{"raw", "the bare value; a saved state without its archive"},
    Parameter{"reason", "why, for people"},
    Parameter{"recurse", "everything with the key as prefix"},
    Parameter{"relay-factor", "nodes answer the servers directly: no effect"},
    Parameter{"release", "gives the lock up that the session with this ID has; false: it has none"},
    Parameter{"replace-existing-checks", "checks of the service that are not given are removed"},
    Parameter{"revoked", "only revoked certificates"},
    Parameter{"role", "only those with the role of this ID"},
    Parameter{"separator", "with keys: cut behind its first occurrence after the prefix"},
    Parameter{"service", "only nodes with a service whose name this pattern matches; of flows and history: only what concerns this service"},
    Parameter{"servicename", "only those with the identity of this service"},
    Parameter{"since", "only what was seen at most so long ago, as 1h30m; of the history also a time"},
    Parameter{"source", "service, * or node/NAME that calls"},
    Parameter{"stale", "from what this agent knows, also when no server answers"},
    Parameter{"status", "of an answer, as 503 or 5xx"},
    Parameter{"tag", "only instances with this tag; may be repeated"},
    Parameter{"to", "likewise; default: now"},
    Parameter{"uid", "number of a user of this host"},
    Parameter{"undo", "what it was before that change"},
    Parameter{"wait", "at most this long, as 10s or 1m30s; default 5m, at most 10m, and up to a sixteenth more"},
    Parameter{"wan", "servers of all datacenters: empty, there is one"},
};

std::string method_of(const Route& route) { return std::string(net::method_name(route.method)); }

std::string needs_of(const Route& route) {
  const auto need = need_of(route.access, {});
  if (need) return fmt::format("`{}:{}`{}", enum_text(need->resource), enum_text(need->access), need->by_rule ? " by a rule" : "");
  return route.access == Access::Rows ? "each row" : route.access == Access::Named ? "what it names" : "";
}

std::string parameters_of(const Route& route) {
  std::string out;
  std::string_view rest = route.parameters;
  while (!rest.empty()) {
    const std::string_view name = rest.substr(0, rest.find(' '));
    rest.remove_prefix(std::min(rest.size(), name.size() + 1));
    out += out.empty() ? "`" : ", `";
    out += name;
    out += '`';
  }
  return out;
}

}  // namespace

std::span<const Parameter> parameters() { return kParameters; }

std::string api_page() {
  std::string out =
      "# HTTP API\n\n"
      "Generated from agent/http_api/route_list.h. Paths, fields, headers and semantics are Consul's; what of Consul "
      "is here, and\n"
      "what is not, stands in [compatibility.md](compatibility.md). Reads of shared data (marked *) also take `index`, "
      "`wait`,\n"
      "`stale`, `consistent`, `cached` and `dc`, answer with `X-Consul-Index`, `X-Consul-KnownLeader` and "
      "`X-Consul-LastContact`,\n"
      "and block when `index` is given. All take `pretty`.\n\n"
      "| method | path | parameters | [needs](acl.md) | what |\n| --- | --- | --- | --- | --- |\n";
  for (const Route& route : routes()) {
    const bool marked = route.scope == Scope::Shared || route.scope == Scope::Pool;
    out += "| " + method_of(route) + (marked ? " * | `" : " | `") + std::string(route.path) + "` | " +
           parameters_of(route) + " | " + needs_of(route) + " | " + std::string(route.doc) + " |\n";
  }
  out += "\n| parameter | meaning |\n| --- | --- |\n";
  for (const Parameter& parameter : parameters()) {
    out += "| `" + std::string(parameter.name) + "` | " + std::string(parameter.doc) + " |\n";
  }
  out +=
      "\nErrors are one line of text. 400: the request, with the field and the reason. 403: the caller may not, or a "
      "browser\n"
      "asks for a page of another site (`Origin`, `Host`). 404: no such path or thing. 405: the path with another "
      "method, see\n"
      "`Allow`. 413: too large. 429: a limit of the agent ([limits.md](limits.md)). 500: no leader, no answer in "
      "time,\n"
      "another datacenter, as Consul answers. 501: not offered. `X-Mesh-Error` holds the kind as one word. A client "
      "that says\n"
      "how long it waits (`X-Mesh-Timeout: 2s`) is told shortly before that what did not answer.\n"
      "\n## Filters\n\n"
      "    Service.Meta.version == \"2\" and (\"v1\" in Service.Tags or not Node.Node matches \"^db-\")\n\n"
      "`filter` takes Consul's expressions: `==`, `!=`, `in`, `contains`, `matches` and `is empty`, each with `not`, "
      "too, joined by\n"
      "`and`, `or`, `not` and parentheses. Names are those of the element's JSON; a key that is no plain name is in "
      "brackets:\n"
      "`Meta[\"a.b\"]`. An element is a service of a node (`catalog/node`), an instance as `catalog/service` shows it\n"
      "(`catalog/services`), else what the list has. A name that is not there counts as empty; Consul refuses some "
      "such names.\n";
  return out;
}

}  // namespace mesh::agent
