// The table of routes: one line per endpoint. The declaration of its handler, dispatch, 405 and docs/api.md follow
// from the line; a handler is defined as `handlers::NAME`, which does not compile without a line here.
//
//   READ(scope, method, path, handler, parameters, doc)   answered from the agent's view, at once or when it changes;
//                                                         free to all
//   ACT(access, method, path, handler, parameters, doc)   answered by somebody else: the agent loop, the servers
//
// In a path ":name" is one segment, "*name" the rest, empty too. `parameters` names those of its own in order, by
// spaces; each is described in parameters.cc.
// Scope Own is this agent's state; Content as well, and takes hash and wait. Shared is replicated data: it takes index,
// wait, stale, consistent, cached and dc as well and sets Consul's headers. Pool is what this agent was told: the same,
// but no server is asked.
// Access Free is for whoever reaches the API, Write for who may write (access.h), Operator for root and holders of a
// token, whatever the cluster allows by default.
// The order is that of docs/api.md: `MESH_UPDATE=1 unit_http_api` writes it anew.
#pragma once

#define MESH_ROUTES(READ, ACT)                                                                                         \
  READ(Own, Get, "/v1/agent/self", agent_self, "", "The agent: its configuration, version and member entry")           \
  ACT(Write, Get, "/v1/agent/host", agent_host, "",                                                                    \
      "The host: memory, processors, disk, system; needs what writing needs")                                          \
  READ(Own, Get, "/v1/agent/version", agent_version, "", "Of Consul's API that is spoken, and of this agent")          \
  READ(Own, Get, "/v1/agent/members", agent_members, "wan filter",                                                     \
      "Members of the mesh by gossip: status 1 alive, 3 left, 4 failed")                                               \
  READ(Own, Get, "/v1/agent/services", agent_services, "filter", "Services registered on this agent, by id")           \
  READ(Content, Get, "/v1/agent/service/:id", agent_service, "hash wait",                                              \
      "One service registered on this agent; waits until its ContentHash is another than `hash`")                      \
  ACT(Free, Get, "/v1/agent/health/service/id/:id", agent_health_by_id, "format",                                      \
      "Health of one service here: 200 passing, 429 warning, 503 critical or in maintenance")                          \
  ACT(Free, Get, "/v1/agent/health/service/name/:service", agent_health_by_name, "format",                             \
      "Of all services here with this name: the worst")                                                                \
  READ(Own, Get, "/v1/agent/checks", agent_checks, "filter", "Checks of this agent, by id")                            \
  ACT(Write, Put, "/v1/agent/service/register", agent_service_register, "replace-existing-checks",                     \
      "Registers or replaces a service on this agent")                                                                 \
  ACT(Write, Put, "/v1/agent/service/deregister/:id", agent_service_deregister, "",                                    \
      "Removes a service and its checks")                                                                              \
  ACT(Write, Put, "/v1/agent/service/maintenance/:id", agent_service_maintenance, "enable reason",                     \
      "Takes a service out of DNS and the mesh, or back in; lasts over restarts")                                      \
  ACT(Write, Put, "/v1/agent/maintenance", agent_maintenance, "enable reason", "The same of all that is on this node") \
  ACT(Write, Put, "/v1/agent/check/register", agent_check_register, "", "Registers or replaces a check")               \
  ACT(Write, Put, "/v1/agent/check/deregister/:id", agent_check_deregister, "", "Removes a check")                     \
  ACT(Write, Put, "/v1/agent/check/pass/:id", agent_check_pass, "note", "Reports a TTL check as passing")              \
  ACT(Write, Put, "/v1/agent/check/warn/:id", agent_check_warn, "note", "Reports a TTL check as warning")              \
  ACT(Write, Put, "/v1/agent/check/fail/:id", agent_check_fail, "note", "Reports a TTL check as critical")             \
  ACT(Write, Put, "/v1/agent/check/update/:id", agent_check_update, "", "Reports status and output of a TTL check")    \
  ACT(Write, Put, "/v1/catalog/register", catalog_register, "dc",                                                      \
      "Writes a node, a service and checks to the catalog")                                                            \
  ACT(Write, Put, "/v1/catalog/deregister", catalog_deregister, "dc", "Removes a node, a service or a check")          \
  READ(Own, Get, "/v1/catalog/datacenters", catalog_datacenters, "", "Names of the known datacenters")                 \
  READ(Shared, Get, "/v1/catalog/nodes", catalog_nodes, "node-meta near filter", "All nodes")                          \
  READ(Shared, Get, "/v1/catalog/services", catalog_services, "node-meta filter", "Service names with their tags")     \
  READ(Shared, Get, "/v1/discovery-chain/:service", discovery_chain, "",                                               \
      "Where requests to a service go, by the configuration entries of the mesh")                                      \
  READ(Shared, Get, "/v1/catalog/service/:service", catalog_service, "tag node-meta near filter merge-central-config", \
      "Instances of a service, healthy or not")                                                                        \
  READ(Shared, Get, "/v1/catalog/node/:node", catalog_node, "filter", "A node and its services, by service id")        \
  READ(Shared, Get, "/v1/catalog/node-services/:node", catalog_node_services, "filter merge-central-config",           \
      "The same with a list")                                                                                          \
  READ(Shared, Get, "/v1/health/node/:node", health_node, "filter", "Checks on a node")                                \
  READ(Shared, Get, "/v1/health/checks/:service", health_checks, "node-meta near filter", "Checks of a service")       \
  READ(Shared, Get, "/v1/health/service/:service", health_service, "passing tag node-meta near filter merge-central-config", \
      "Instances of a service with their nodes and checks")                                                            \
  READ(Shared, Get, "/v1/health/state/:state", health_state, "node-meta near filter",                                  \
      "Checks in a state: any, passing, warning or critical")                                                          \
  ACT(Free, Get, "/v1/kv/*key", kv_get, "recurse keys separator raw index wait stale consistent dc",                   \
      "An entry, all entries or keys with a prefix, or the bare value")                                                \
  ACT(Write, Put, "/v1/kv/*key", kv_put, "flags cas acquire release dc", "Sets an entry; answers true or false")       \
  ACT(Write, Delete, "/v1/kv/*key", kv_delete, "recurse cas dc",                                                       \
      "Deletes an entry or all with a prefix; true or false")                                                          \
  ACT(Write, Put, "/v1/session/create", session_create, "dc", "Makes a session, to hold locks by; answers its ID")     \
  ACT(Write, Put, "/v1/session/destroy/:session", session_destroy, "dc",                                               \
      "Ends a session, and releases or deletes what it holds")                                                         \
  ACT(Write, Put, "/v1/session/renew/:session", session_renew, "dc",                                                   \
      "It lives for its TTL from now on, at least; 404: it has ended")                                                 \
  ACT(Free, Get, "/v1/session/info/:session", session_info, "index wait stale consistent dc",                          \
      "One session, or an empty list")                                                                                 \
  ACT(Free, Get, "/v1/session/node/:node", session_node, "index wait stale consistent dc", "The sessions of a node")   \
  ACT(Free, Get, "/v1/session/list", session_list, "index wait stale consistent dc", "All sessions")                   \
  READ(Pool, Get, "/v1/coordinate/nodes", coordinate_nodes, "",                                                        \
      "Where gossip places the nodes: the distance of two is about their round trip")                                  \
  READ(Pool, Get, "/v1/coordinate/node/:node", coordinate_node, "", "The same of one node")                            \
  READ(Own, Get, "/v1/coordinate/datacenters", coordinate_datacenters, "", "The same of the servers")                  \
  ACT(Write, Put, "/v1/event/fire/:name", event_fire, "node service tag dc",                                           \
      "Tells all nodes: at most 512 bytes, once to each")                                                              \
  READ(Pool, Get, "/v1/event/list", event_list, "name", "The last events that were meant for this node")               \
  READ(Shared, Get, "/v1/connect/intentions", intentions_list, "filter", "Who may call whom")                          \
  READ(Shared, Get, "/v1/connect/intentions/exact", intention_exact, "source destination", "The rule for this pair")   \
  READ(Shared, Get, "/v1/connect/intentions/match", intentions_match, "by name",                                       \
      "Rules for a service that calls or is called, by name: the first that fits decides")                             \
  READ(Shared, Get, "/v1/connect/intentions/check", intention_check, "source destination",                             \
      "Whether a connection would be allowed, decided by the data plane's own code")                                   \
  ACT(Write, Put, "/v1/connect/intentions/exact", intention_exact_put, "source destination",                           \
      "Sets the rule for this pair")                                                                                   \
  ACT(Write, Delete, "/v1/connect/intentions/exact", intention_exact_delete, "source destination", "Removes it")       \
  ACT(Write, Post, "/v1/connect/intentions", intention_create, "", "Makes a rule; answers its ID")                     \
  READ(Shared, Get, "/v1/connect/intentions/:id", intention_by_id, "", "One rule")                                     \
  ACT(Write, Put, "/v1/connect/intentions/:id", intention_update, "", "Replaces it")                                   \
  ACT(Write, Delete, "/v1/connect/intentions/:id", intention_delete, "", "Removes it")                                 \
  READ(Shared, Get, "/v1/connect/ca/roots", connect_ca_roots, "",                                                      \
      "Certificates of the mesh's authority, as Consul's clients read them")                                           \
  READ(Pool, Get, "/v1/agent/connect/ca/roots", connect_ca_roots, "", "The same, also when no server answers")         \
  ACT(Free, Post, "/v1/agent/connect/authorize", connect_authorize, "",                                                \
      "Whether the holder of a certificate of the mesh may call `Target`")                                             \
  READ(Shared, Get, "/v1/mesh/grants", grants_list, "",                                                                \
      "Who may call whom for a time, whatever the intentions say; also the last that are over")                        \
  ACT(Write, Put, "/v1/mesh/grants", grant_make, "source destination",                                                 \
      "Lets a service call another `For` a time, and says `Why`; answers its ID")                                      \
  ACT(Write, Delete, "/v1/mesh/grants", grant_end, "source destination", "Ends that sooner")                           \
  READ(Shared, Get, "/v1/config/:kind", config_list, "filter",                                                         \
      "Configuration entries of a kind: service-defaults, service-router, service-splitter, service-resolver, service-intentions, jwt-provider, ingress-gateway, api-gateway, http-route, tcp-route") \
  READ(Shared, Get, "/v1/config/:kind/:name", config_show, "", "One of them")                                          \
  ACT(Write, Put, "/v1/config", config_put, "cas dc",                                                                  \
      "Writes one; true, or false if `cas` is another index. Refused: what would lead nowhere or in a circle")         \
  ACT(Write, Delete, "/v1/config/:kind/:name", config_delete, "cas dc",                                                \
      "Deletes it; true or false with `cas`, else an empty object")                                                    \
  ACT(Free, Get, "/v1/status/leader", status_leader, "dc", "RPC address of the Raft leader; empty if none is known")   \
  ACT(Free, Get, "/v1/status/peers", status_peers, "dc", "RPC addresses of the Raft servers")                          \
  ACT(Free, Get, "/v1/operator/raft/configuration", raft_configuration, "dc", "The servers of the Raft configuration") \
  ACT(Write, Delete, "/v1/operator/raft/peer", raft_peer_delete, "id address dc",                                      \
      "Takes a server that has failed out of the cluster, for good")                                                   \
  ACT(Operator, Get, "/v1/operator/keyring", keyring_list, "local-only relay-factor",                                  \
      "Keys of gossip, and how many nodes have them; needs a token, or root")                                          \
  ACT(Operator, Post, "/v1/operator/keyring", keyring_install, "relay-factor", "Installs a key on every node")         \
  ACT(Operator, Put, "/v1/operator/keyring", keyring_use, "force relay-factor",                                        \
      "Has every node use a key that is installed")                                                                    \
  ACT(Operator, Delete, "/v1/operator/keyring", keyring_remove, "force relay-factor",                                  \
      "Removes a key that is not in use")                                                                              \
  ACT(Write, Post, "/v1/operator/raft/transfer-leader", raft_transfer_leader, "id dc",                                 \
      "Hands leadership over, to this server or to any")                                                               \
  ACT(Free, Get, "/v1/operator/autopilot/health", autopilot_health, "dc",                                              \
      "How the servers are, and how many may fail; 429 when one is not well")                                          \
  ACT(Free, Get, "/v1/operator/autopilot/state", autopilot_state, "dc", "The same by server, with its part in Raft")   \
  ACT(Free, Get, "/v1/operator/autopilot/configuration", autopilot_configuration, "dc",                                \
      "By what the two judge: fixed")                                                                                  \
  READ(Shared, Get, "/v1/operator/usage", operator_usage, "global",                                                    \
      "How many nodes, services and instances there are")                                                              \
  ACT(Write, Get, "/v1/snapshot", snapshot_save, "stale dc",                                                           \
      "The whole state as a file ([format](formats/snapshot.md)); needs what writing needs")                           \
  ACT(Write, Put, "/v1/snapshot", snapshot_restore, "dc", "Brings a saved state back, in one step or not at all")      \
  ACT(Write, Put, "/v1/agent/join/:address", agent_join, "wan",                                                        \
      "Done if a member of the mesh has this address; hosts join by a token: `meshctl join`")                          \
  ACT(Write, Put, "/v1/agent/force-leave/:node", agent_force_leave, "prune wan",                                       \
      "Takes a node that has failed out of the mesh, for good")                                                        \
  ACT(Write, Put, "/v1/agent/reload", agent_reload, "",                                                                \
      "Reads the configuration again, as SIGHUP does; answers why not")                                                \
  ACT(Operator, Get, "/v1/agent/monitor", agent_monitor, "loglevel logjson",                                              \
      "The agent's log from now on; for operators")                                                                    \
  ACT(Free, Get, "/v1/agent/metrics", agent_metrics, "format",                                                         \
      "Metrics as Consul's JSON: totals since the start; `format=prometheus`, or such an Accept: as /metrics")         \
  ACT(Operator, Get, "/v1/agent/metrics/stream", agent_metrics_stream, "",                                                \
      "The same every 10 s, a JSON object a line; for operators")                                                      \
  ACT(Write, Put, "/v1/agent/leave", agent_leave, "",                                                                  \
      "Takes this node out of the mesh; a server out of the cluster too")                                              \
  ACT(Write, Delete, "/v1/mesh/members/:node", mesh_member_delete, "",                                                 \
      "Takes another node out of the mesh: by name or id")                                                             \
  ACT(Free, Get, "/v1/mesh/cluster", mesh_cluster, "stale",                                                            \
      "The cluster as its leader sees it; `stale`: as the server that this agent uses does")                           \
  ACT(Free, Get, "/v1/mesh/ca", mesh_ca, "",                                                                           \
      "The roots that the mesh trusts, and who has not taken up the one that signs")                                   \
  ACT(Operator, Post, "/v1/mesh/ca", mesh_ca_rotate, "drill",                                                          \
      "Has a new root sign; needs a token, or root, whatever the default; `drill`: tells who would not follow, and changes nothing") \
  ACT(Operator, Put, "/v1/mesh/ca", mesh_ca_adopt, "",                                                                 \
      "Has a given CA sign: `Certificate` (PEM) and `Key` (PEM, or a `SealedKey`) in the body; likewise")              \
  ACT(Operator, Post, "/v1/mesh/ca/request", mesh_ca_request, "",                                                      \
      "A `CSR` for an outside CA, and its `SealedKey`; changes nothing; likewise")                                     \
  ACT(Operator, Delete, "/v1/mesh/ca/:root", mesh_ca_revoke, "force",                                                  \
      "Trusts a root that was replaced no longer; likewise")                                                           \
  ACT(Free, Get, "/v1/mesh/doctor", mesh_doctor, "", "How this host is: findings, each with what to do")               \
  ACT(Free, Get, "/v1/mesh/connections", mesh_connections, "source destination",                                       \
      "The connections that this agent carries at this moment")                                                        \
  ACT(Operator, Get, "/v1/mesh/tap", mesh_tap, "source destination method path status headers limit for",              \
      "HTTP requests and connections of this host as they end, a JSON object a line; needs a token, or root")          \
  ACT(Free, Get, "/v1/mesh/flows", mesh_flows, "service since",                                                        \
      "Who has called whom in the whole mesh, by method and path, for the last 30 days")                               \
  ACT(Free, Get, "/v1/mesh/explain", mesh_explain, "source destination method path header",                            \
      "Why a connection, or an HTTP request, would be made or refused, step by step, by the data plane's own tables")  \
  ACT(Free, Get, "/v1/mesh/whoami", mesh_whoami, "uid cgroup",                                                         \
      "Who a process of this host with this user and cgroup is when it calls")                                         \
  ACT(Write, Post, "/v1/mesh/join-tokens", mesh_join_token_create, "",                                                 \
      "Makes a join token; the answer shows it, once")                                                                 \
  ACT(Free, Get, "/metrics", metrics, "", "Metrics in the Prometheus text format ([metrics.md](metrics.md))")
