#include "cli/guidance/signposts.h"

namespace mesh::cli {

std::vector<std::string_view> first_commands() {
  return {"cluster init", "token join",       "join",   "dns enable", "adopt", "services list",
          "protect",      "intentions allow", "status", "doctor"};
}

std::vector<Topic> help_topics() {
  return {{.name = "servers",
           .summary = "List or remove hosts, back up, peer, migrate from Consul",
           .nouns = {"cluster", "members", "nodes", "backup", "snapshot", "peer", "migrate"},
           .advice = "A backup restores a cluster that has lost all its servers. A snapshot returns\n"
                     "a running cluster to an earlier state; save one before an upgrade."},
          {.name = "hosts",
           .summary = "Join, leave, reload or restart; set up DNS, Kubernetes, Nomad",
           .nouns = {"token", "join", "wait", "dns", "validate", "reload", "restart", "leave", "identity",
                     "kubernetes", "nomad"},
           .advice = "To take a host out of service for a while, use 'meshctl drain'. To remove a\n"
                     "host that is down, use 'meshctl cluster remove'."},
          {.name = "apps",
           .summary = "Register services, capture calls, drain for maintenance",
           .nouns = {"services", "adopt", "capture", "run", "drain", "undrain", "maint"}},
          {.name = "routing",
           .summary = "Routes, timeouts, retries, canaries, gateways and APIs",
           .nouns = {"apply", "config", "routes", "canary", "api", "rollout"},
           .advice = "Routes, timeouts, retries, canaries and gateways are config entries. Write them\n"
                     "in a file for 'meshctl apply', or change one with 'meshctl config edit'."},
          {.name = "access",
           .summary = "Allow or deny calls, block egress, manage API tokens, sign in",
           .nouns = {"protect", "intentions", "egress", "acl", "people", "login", "logout", "forward"},
           .advice = "Intentions control calls between services. ACLs control the use of meshctl,\n"
                     "the HTTP API and the web UI."},
          {.name = "encryption",
           .summary = "The certificate authority, certificates and gossip keys",
           .nouns = {"ca", "certificates", "https", "keyring", "workload"}},
          {.name = "data",
           .summary = "The key-value store, locks and watches",
           .nouns = {"kv", "lock", "sessions", "watch"}},
          {.name = "monitoring",
           .summary = "Health, traffic, latency, who calls whom, and the web UI",
           .nouns = {"status", "problems", "summary", "health", "traffic", "top", "tap", "tax", "connections",
                     "flows", "graph", "ui"},
           .advice = "For health, start with 'status'. 'problems' explains each failure, 'summary'\n"
                     "counts healthy instances, and 'health' lists the individual checks.\n\n"
                     "For calls, start with 'traffic', which has a day of history for the whole mesh.\n"
                     "'top' shows this host's current rates, 'tap' prints individual requests, and\n"
                     "'tax' shows how much of their latency the mesh adds."},
          {.name = "diagnosis",
           .summary = "Find a fault, read logs, review or undo recent changes",
           .nouns = {"doctor", "explain", "whoami", "logs", "history", "debug"},
           .advice = "Start with 'meshctl problems', which reports failures across the mesh. Then use\n"
                     "'doctor' for one host, or 'explain' for one call."},
          {.name = "other",
           .summary = "The version, shell completion and the man page",
           .nouns = {"version", "completion"}}};
}

std::vector<Equivalent> consul_equivalents() {
  return {{"acl bootstrap", "'meshctl cluster init' prints the management token"},
          {"acl policy create", "use 'meshctl acl policy set'"},
          {"acl policy read", "use 'meshctl acl policy show'"},
          {"acl policy update", "use 'meshctl acl policy set'"},
          {"acl role create", "use 'meshctl acl role set'"},
          {"acl role update", "use 'meshctl acl role set'"},
          {"acl token read", "use 'meshctl acl token show'"},
          {"agent", "use 'meshctl cluster init' or 'meshctl join', or 'meshd dev' for development"},
          {"catalog", "use 'meshctl services list' or 'meshctl nodes'"},
          {"catalog datacenters", "use 'meshctl peer list'"},
          {"catalog nodes", "use 'meshctl nodes'"},
          {"catalog services", "use 'meshctl services list'"},
          {"config read", "use 'meshctl config show'"},
          {"config write", "use 'meshctl apply'"},
          {"connect", "the agent proxies every service on its host, so there is no proxy to start"},
          {"connect ca", "see 'meshctl ca --help'"},
          {"event", "use the HTTP API's /v1/event/fire"},
          {"exec", "meshd does not run commands on other hosts"},
          {"force-leave", "use 'meshctl cluster remove'"},
          {"info", "use 'meshctl cluster status'"},
          {"intention", "see 'meshctl intentions --help'"},
          {"intention check", "use 'meshctl intentions check'"},
          {"intention create", "use 'meshctl intentions allow' or 'meshctl intentions deny'"},
          {"keygen", "gossip keys are generated for you; see 'meshctl keyring rotate --help'"},
          {"monitor", "use 'meshctl logs'"},
          {"operator", "see 'meshctl cluster --help'"},
          {"operator autopilot state", "use 'meshctl cluster status'"},
          {"operator raft list-peers", "use 'meshctl cluster status'"},
          {"operator raft remove-peer", "use 'meshctl cluster remove'"},
          {"operator raft transfer-leader", "use 'meshctl cluster transfer'"},
          {"peering", "see 'meshctl peer --help'"},
          {"rtt", "use the HTTP API's /v1/coordinate/nodes"},
          {"troubleshoot", "use 'meshctl explain' or 'meshctl doctor'"}};
}

}  // namespace mesh::cli
