#include <algorithm>
#include <array>

#include "agent/http_api/routes.h"
#include "agent/http_api/sites.h"

namespace mesh::agent {
namespace {

constexpr std::array kParameters = {
    Parameter{"acquire", "lock the key with this session; false if another session holds it or a lock delay applies"},
    Parameter{"action", "promote, pause, resume or abort"},
    Parameter{"address", "the server's RPC address, ADDRESS:PORT"},
    Parameter{"api", "the name of an openapi entry"},
    Parameter{"at", "a timestamp, or a duration before now"},
    Parameter{"authmethod", "filter by auth method"},
    Parameter{"by", "whether `name` is a source or a destination; for traffic, the [dimension](mesh-api.md#traffic) to group by"},
    Parameter{"cached", "like `stale`; the `Age` header gives the data's age in seconds"},
    Parameter{"cas", "write only if ModifyIndex matches; 0 requires that the entry does not exist"},
    Parameter{"cgroup", "cgroup v2 ID, the inode of its directory"},
    Parameter{"change", "the change's Index in the history"},
    Parameter{"check", "a permission to test, RESOURCE:ACCESS[:NAME]; may be repeated"},
    Parameter{"connect", "return Connect-capable instances"},
    Parameter{"consistent", "have the leader confirm the read with a quorum"},
    Parameter{"dc", "the local datacenter or a [peer](peering-api.md#requests-for-other-datacenters)"},
    Parameter{"delete", "test a deletion instead of a write"},
    Parameter{"destination", "the destination service, or *"},
    Parameter{"drill", "dry run"},
    Parameter{"enable", "true or false"},
    Parameter{"expanded", "include the token's policies and roles"},
    Parameter{"filter", "a [filter expression](#filters)"},
    Parameter{"flags", "a number stored with the value"},
    Parameter{"for", "how long to observe, at most 1h; by default 1h for tap, 2s for traffic and since startup for tax"},
    Parameter{"force", "proceed even if a live host would be cut off until it reaches a server"},
    Parameter{"format", "`text` for health, `prometheus` for metrics"},
    Parameter{"from", "start of the period: a timestamp, or a duration before now"},
    Parameter{"full", "skip all remaining steps"},
    Parameter{"global", "no effect"},
    Parameter{"hash", "block until ContentHash differs from this value"},
    Parameter{"header", "an HTTP request header, NAME:VALUE; may be repeated"},
    Parameter{"headers", "include headers, except credentials"},
    Parameter{"hosts", "a service whose hosts are all tapped"},
    Parameter{"id", "a server's node ID, name or server ID"},
    Parameter{"index", "block until there is a change after this index"},
    Parameter{"keys", "return only keys"},
    Parameter{"kind", "node, service, check, intention, grant, the kind of an entry, token, policy, role, acl-secrets, member, cluster, peering, peer-link or imported-service"},
    Parameter{"limit", "maximum number of results"},
    Parameter{"local-only", "no effect"},
    Parameter{"logjson", "write JSON lines"},
    Parameter{"loglevel", "trace, debug, info, warn or error; default info"},
    Parameter{"merge-central-config", "no effect"},
    Parameter{"method", "an HTTP method, such as GET"},
    Parameter{"min-level", "hosts that have reached this command level are not listed as outdated"},
    Parameter{"name", "an event name; for the history, an object's name; for intentions, a service name, which may be repeated"},
    Parameter{"nanoseconds",
              "return entry durations [as Consul's Go client reads them](consul-configuration.md#reading-entries-back)"},
    Parameter{"near", "sort by round-trip time from this node; `_agent` is the local node"},
    Parameter{"node", "for events, a node name pattern; for diagnostics, the [node to run on](mesh-api.md#other-nodes); otherwise a node name"},
    Parameter{"node-meta", "only nodes with this pair, KEY:VALUE; may be repeated"},
    Parameter{"note", "output of the check"},
    Parameter{"only", "services or nodes"},
    Parameter{"passing", "only instances whose checks all pass"},
    Parameter{"path", "an HTTP request path; for tap, a prefix of the rewritten path"},
    Parameter{"peer", "read this peer's imported rows"},
    Parameter{"policy", "filter by policy ID"},
    Parameter{"pretty", "indented JSON"},
    Parameter{"provider", "the name of a jwt-provider entry"},
    Parameter{"prune", "no effect; a removed node is always pruned"},
    Parameter{"raw", "return only the value, or a snapshot without its archive"},
    Parameter{"reason", "a free-text reason"},
    Parameter{"recurse", "treat the key as a prefix"},
    Parameter{"redact", "return `<hidden>` instead of [readable token secrets](acl.md#readable-secrets)"},
    Parameter{"registered", "omit sidecars and the built-in service `consul`"},
    Parameter{"relay-factor", "no effect"},
    Parameter{"release", "release this session's lock; false if it does not hold the lock"},
    Parameter{"replace-existing-checks", "remove the service's checks that the request omits"},
    Parameter{"revoked", "only revoked certificates"},
    Parameter{"role", "filter by role ID"},
    Parameter{"sameness-group", "use the first member of this group that has a healthy instance; also spelled `sg`"},
    Parameter{"separator", "with `keys`, truncate each key after the first separator that follows the prefix"},
    Parameter{"service", "for events, a service name pattern; otherwise a service name"},
    Parameter{"servicename", "filter by service identity"},
    Parameter{"since", "maximum age, such as 1h30m; the history also accepts a timestamp"},
    Parameter{"source", "the calling service, * or node/NAME"},
    Parameter{"stale", "read the agent's cached state, even if no server is reachable"},
    Parameter{"status", "a response status, such as 503 or 5xx"},
    Parameter{"tag", "only instances with this tag; may be repeated"},
    Parameter{"to", "end of the period: a timestamp, or a duration before now; default now"},
    Parameter{"uid", "a local user ID"},
    Parameter{"undo", "revert the change instead; 409 if that would discard later changes"},
    Parameter{"undoable", "only changes that can be rolled back"},
    Parameter{"wait", "maximum time to block; default 5m, at most 10m, plus up to 1/16 of jitter"},
    Parameter{"wan", "the WAN pool, which is always empty"},
};

std::string method_of(const Route& route) { return std::string(net::method_name(route.method)); }

std::string needs_of(const Route& route) {
  const auto need = need_of(route.access, {});
  if (need) return fmt::format("`{}:{}`{}{}", enum_text(need->resource), enum_text(need->access), need->by_rule ? " (explicit rule)" : "",
                               route.admits_service_owners() ? " or [`service:write`](acl.md#flows-taps-and-history)" : "");
  return route.access == Access::Rows ? "filtered" : route.access == Access::Named ? "per resource" : "";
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

std::string paths_with(Reach reach, std::string_view heading) {
  std::set<std::string_view> paths;
  for (const Route& route : routes())
    if (reach_of(route) == reach) paths.insert(route.path);
  std::string out = fmt::format("\n| {} |\n| --- |\n", heading);
  for (const std::string_view path : paths) out += fmt::format("| `{}` |\n", path);
  return out;
}

}  // namespace

std::span<const Parameter> parameters() { return kParameters; }

std::string api_page() {
  std::string out =
      "# HTTP API\n"
      "\n"
      "This page is generated from the route table. Paths, fields, headers and semantics follow Consul's API;\n"
      "[compatibility.md](compatibility.md) lists the differences. Every endpoint accepts `pretty`.\n"
      "\n"
      "Endpoints marked * support blocking queries. They accept `index`, `wait`, `stale`, `consistent`,\n"
      "`cached` and `dc`, and return `X-Consul-Index`, `X-Consul-KnownLeader` and `X-Consul-LastContact`.\n"
      "\n"
      "| Method | Path | Parameters | [Permission](acl.md) | Description |\n"
      "| --- | --- | --- | --- | --- |\n";
  for (const Route& route : routes()) {
    const bool marked = route.replicated() || route.scope == Scope::Pool;
    out += "| " + method_of(route) + (marked ? " * | `" : " | `") + std::string(route.path) + "` | " +
           parameters_of(route) + " | " + needs_of(route) + " | " + std::string(route.doc) + " |\n";
  }
  out +=
      "\n## Other datacenters\n\n"
      "These tables list the paths that accept a peer's name in `dc`. See the [peering API](peering-api.md).\n";
  out += paths_with(Reach::Import, "Served from the import; `peer` also works");
  out += paths_with(Reach::Sibling, "Forwarded to a sibling");
  out += "\n## Parameters\n\n| Parameter | Meaning |\n| --- | --- |\n";
  for (const Parameter& parameter : parameters()) {
    out += "| `" + std::string(parameter.name) + "` | " + std::string(parameter.doc) + " |\n";
  }
  out +=
      "\n"
      "## Errors\n"
      "\n"
      "An error response is one line of text. The header `X-Mesh-Error` gives its kind.\n"
      "`X-Mesh-Cause` names a specific cause, such as `unknown-token`, or is `none`.\n"
      "\n"
      "| Status | Meaning |\n"
      "| --- | --- |\n"
      "| 400 | Invalid request; the text names the field |\n"
      "| 403 | Permission denied, or a cross-site browser request (`Origin`, `Host`) |\n"
      "| 404 | Unknown path or object |\n"
      "| 405 | Wrong method; see `Allow` |\n"
      "| 413 | Body too large |\n"
      "| 429 | A [limit](limits.md) was reached |\n"
      "| 500 | No leader, a timeout or an unknown datacenter, as in Consul |\n"
      "| 501 | Unsupported Consul endpoint |\n"
      "\n"
      "A client can send its timeout, such as `X-Mesh-Timeout: 2s`. Shortly before it expires, the agent\n"
      "reports what it was waiting for.\n"
      "\n"
      "## Filters\n"
      "\n"
      "    Service.Meta.version == \"2\" and (\"v1\" in Service.Tags or not Node.Node matches \"^db-\")\n"
      "\n"
      "`filter` accepts Consul's operators `==`, `!=`, `in`, `contains`, `matches` and `is empty`, and their\n"
      "negations. Combine them with `and`, `or`, `not` and parentheses. Selectors are JSON field names; put\n"
      "other keys in brackets, as in `Meta[\"a.b\"]`. An unknown selector counts as empty, where Consul may\n"
      "reject it.\n"
      "\n"
      "The filter applies to each list element. For `catalog/node` it applies to each service, and for\n"
      "`catalog/services` to each instance as `catalog/service` returns it.\n";
  return out;
}

}  // namespace mesh::agent
