// The table of routes: one line per endpoint. The declaration of its handler, dispatch, 405 and docs/reference/api.md follow
// from the line; a handler is defined as `handlers::NAME`, which does not compile without a line here.
//
//   READ(scope, access, method, path, handler, parameters, doc)   answered from the agent's view, at once or when it changes
//   ACT(access, method, path, handler, parameters, doc)           answered by somebody else: the agent loop, the servers
//
// In a path ":name" is one segment, "+name" the rest, "*name" the rest or nothing. `parameters` names those of its own in order, by
// spaces; each is described in parameters.cc.
// Scope Own is this agent's state; Content as well, and takes hash and wait. Shared is replicated data: it takes index,
// wait, stale, consistent, cached and dc as well and sets Consul's headers. Pool is what this agent was told: the same,
// but no server is asked.
// Access: what the caller needs (access.h).
// The order is that of docs/reference/api.md: `MESH_UPDATE=1 unit_http_api` writes it anew.
#pragma once

#define MESH_ROUTES(READ, ACT)                                                                                         \
  READ(Own, AgentRead, Get, "/v1/agent/self", agent_self, "",                                                          \
      "The agent: its configuration, version and member entry")                                                        \
  ACT(AgentWrite, Get, "/v1/agent/host", agent_host, "", "The host: memory, processors, disk, system")                 \
  READ(Own, Free, Get, "/v1/agent/version", agent_version, "", "Of Consul's API that is spoken, and of this agent")    \
  READ(Own, Rows, Get, "/v1/agent/members", agent_members, "wan filter",                                               \
      "Members of the mesh by gossip: status 1 alive, 3 left, 4 failed")                                               \
  READ(Own, Rows, Get, "/v1/agent/services", agent_services, "filter", "Services registered on this agent, by id")     \
  READ(Content, Named, Get, "/v1/agent/service/+id", agent_service, "hash wait",                                       \
      "One service registered on this agent; waits until its ContentHash is another than `hash`")                      \
  ACT(Named, Get, "/v1/agent/health/service/id/+id", agent_health_by_id, "format",                                     \
      "Health of one service here: 200 passing, 429 warning, 503 critical or in maintenance")                          \
  ACT(Named, Get, "/v1/agent/health/service/name/:service", agent_health_by_name, "format",                            \
      "Of all services here with this name: the worst")                                                                \
  READ(Own, Rows, Get, "/v1/agent/checks", agent_checks, "filter", "Checks of this agent, by id")                      \
  ACT(Named, Put, "/v1/agent/service/register", agent_service_register, "replace-existing-checks",                     \
      "Registers or replaces a service on this agent")                                                                 \
  ACT(Named, Put, "/v1/agent/service/deregister/+id", agent_service_deregister, "",                                    \
      "Removes a service and its checks")                                                                              \
  ACT(Named, Put, "/v1/agent/service/maintenance/+id", agent_service_maintenance, "enable reason",                     \
      "Takes a service out of DNS and the mesh, or back in; lasts over restarts")                                      \
  ACT(Named, Put, "/v1/agent/maintenance", agent_maintenance, "enable reason", "The same of all that is on this node") \
  ACT(Named, Put, "/v1/agent/check/register", agent_check_register, "", "Registers or replaces a check")               \
  ACT(Named, Put, "/v1/agent/check/deregister/+id", agent_check_deregister, "", "Removes a check")                     \
  ACT(Named, Put, "/v1/agent/check/pass/+id", agent_check_pass, "note", "Reports a TTL check as passing")              \
  ACT(Named, Put, "/v1/agent/check/warn/+id", agent_check_warn, "note", "Reports a TTL check as warning")              \
  ACT(Named, Put, "/v1/agent/check/fail/+id", agent_check_fail, "note", "Reports a TTL check as critical")             \
  ACT(Named, Put, "/v1/agent/check/update/+id", agent_check_update, "", "Reports status and output of a TTL check")    \
  ACT(Named, Put, "/v1/catalog/register", catalog_register, "dc",                                                      \
      "Writes a node, a service and checks to the catalog")                                                            \
  ACT(Named, Put, "/v1/catalog/deregister", catalog_deregister, "dc", "Removes a node, a service or a check")          \
  READ(Own, Free, Get, "/v1/catalog/datacenters", catalog_datacenters, "", "Names of the known datacenters")           \
  READ(Shared, Rows, Get, "/v1/catalog/nodes", catalog_nodes, "node-meta near filter", "All nodes")                    \
  READ(Shared, Rows, Get, "/v1/catalog/services", catalog_services, "node-meta filter",                                \
      "Service names with their tags")                                                                                 \
  READ(Shared, Named, Get, "/v1/discovery-chain/:service", discovery_chain, "",                                        \
      "Where requests to a service go, by the configuration entries of the mesh")                                      \
  READ(Shared, Rows, Get, "/v1/catalog/service/:service", catalog_service, "tag node-meta near filter merge-central-config", \
      "Instances of a service, healthy or not")                                                                        \
  READ(Shared, Rows, Get, "/v1/catalog/connect/:service", catalog_connect, "tag node-meta near filter",                \
      "Its instances that are Connect.Native, and connect-proxies before it")                                          \
  READ(Shared, Named, Get, "/v1/catalog/gateway-services/:gateway", catalog_gateway_services, "",                      \
      "Where the entry of an ingress-gateway leads")                                                                   \
  READ(Shared, Rows, Get, "/v1/catalog/node/:node", catalog_node, "filter", "A node and its services, by service id")  \
  READ(Shared, Rows, Get, "/v1/catalog/node-services/:node", catalog_node_services, "filter merge-central-config",     \
      "The same with a list")                                                                                          \
  READ(Shared, Rows, Get, "/v1/health/node/:node", health_node, "filter", "Checks on a node")                          \
  READ(Shared, Rows, Get, "/v1/health/checks/:service", health_checks, "node-meta near filter", "Checks of a service") \
  READ(Shared, Rows, Get, "/v1/health/service/:service", health_service, "passing tag node-meta near filter merge-central-config", \
      "Instances of a service with their nodes and checks")                                                            \
  READ(Shared, Rows, Get, "/v1/health/connect/:service", health_connect, "passing tag node-meta near filter",          \
      "The same of `catalog/connect`")                                                                                 \
  READ(Shared, Rows, Get, "/v1/health/ingress/:service", health_ingress, "passing tag node-meta near filter",          \
      "The same of the ingress-gateways that lead to it")                                                              \
  READ(Shared, Rows, Get, "/v1/health/state/:state", health_state, "node-meta near filter",                            \
      "Checks in a state: any, passing, warning or critical")                                                          \
  ACT(Named, Get, "/v1/kv/*key", kv_get, "recurse keys separator raw index wait stale consistent dc",                  \
      "An entry, all entries or keys with a prefix, or the bare value")                                                \
  ACT(Named, Put, "/v1/kv/*key", kv_put, "flags cas acquire release dc", "Sets an entry; answers true or false")       \
  ACT(Named, Delete, "/v1/kv/*key", kv_delete, "recurse cas dc",                                                       \
      "Deletes an entry or all with a prefix; true or false")                                                          \
  ACT(Named, Put, "/v1/txn", txn, "stale consistent dc",                                                               \
      "All of up to 128 operations, or none (409). Of keys, nodes, services and checks: get, set, cas, delete, delete-cas; of keys also delete-tree, lock, unlock, get-or-empty, get-tree, check-index, check-session, check-not-exists") \
  ACT(Named, Put, "/v1/session/create", session_create, "dc", "Makes a session, to hold locks by; answers its ID")     \
  ACT(Named, Put, "/v1/session/destroy/:session", session_destroy, "dc",                                               \
      "Ends a session, and releases or deletes what it holds")                                                         \
  ACT(Named, Put, "/v1/session/renew/:session", session_renew, "dc",                                                   \
      "It lives for its TTL from now on, at least; 404: it has ended")                                                 \
  ACT(Rows, Get, "/v1/session/info/:session", session_info, "index wait stale consistent dc",                          \
      "One session, or an empty list")                                                                                 \
  ACT(Rows, Get, "/v1/session/node/:node", session_node, "index wait stale consistent dc", "The sessions of a node")   \
  ACT(Rows, Get, "/v1/session/list", session_list, "index wait stale consistent dc", "All sessions")                   \
  READ(Pool, Rows, Get, "/v1/coordinate/nodes", coordinate_nodes, "",                                                  \
      "Where gossip places the nodes: the distance of two is about their round trip")                                  \
  READ(Pool, Rows, Get, "/v1/coordinate/node/:node", coordinate_node, "", "The same of one node")                      \
  READ(Own, Rows, Get, "/v1/coordinate/datacenters", coordinate_datacenters, "", "The same of the servers")            \
  ACT(Named, Put, "/v1/event/fire/:name", event_fire, "node service tag dc",                                           \
      "Tells all nodes: at most 512 bytes, once to each")                                                              \
  READ(Pool, Rows, Get, "/v1/event/list", event_list, "name", "The last events that were meant for this node")         \
  ACT(Named, Post, "/v1/query", query_put, "dc", "Makes a prepared query; answers its ID")                             \
  READ(Shared, Rows, Get, "/v1/query", query_list, "", "All of them")                                                  \
  READ(Shared, Named, Get, "/v1/query/:id", query_show, "", "One, in a list")                                          \
  ACT(Named, Put, "/v1/query/:id", query_put, "dc", "Replaces it")                                                     \
  ACT(Named, Delete, "/v1/query/:id", query_delete, "dc", "Deletes it")                                                \
  READ(Shared, Rows, Get, "/v1/query/:id/execute", query_execute, "near limit connect",                                \
      "Its healthy instances, shuffled or nearest first; by ID or name")                                               \
  READ(Shared, Named, Get, "/v1/query/:id/explain", query_explain, "", "What a template makes of a name")              \
  READ(Shared, Rows, Get, "/v1/connect/intentions", intentions_list, "filter", "Who may call whom")                    \
  READ(Shared, Named, Get, "/v1/connect/intentions/exact", intention_exact, "source destination",                      \
      "The rule for this pair")                                                                                        \
  READ(Shared, Named, Get, "/v1/connect/intentions/match", intentions_match, "by name",                                \
      "Rules for a service that calls or is called, by name: the first that fits decides")                             \
  READ(Shared, Named, Get, "/v1/connect/intentions/check", intention_check, "source destination",                      \
      "Whether a connection would be allowed, decided by the data plane's own code")                                   \
  ACT(Named, Put, "/v1/connect/intentions/exact", intention_exact_put, "source destination",                           \
      "Sets the rule for this pair")                                                                                   \
  ACT(Named, Delete, "/v1/connect/intentions/exact", intention_exact_delete, "source destination", "Removes it")       \
  ACT(Named, Post, "/v1/connect/intentions", intention_create, "", "Makes a rule; answers its ID")                     \
  READ(Shared, Named, Get, "/v1/connect/intentions/:id", intention_by_id, "", "One rule")                              \
  ACT(Named, Put, "/v1/connect/intentions/:id", intention_update, "", "Replaces it")                                   \
  ACT(Named, Delete, "/v1/connect/intentions/:id", intention_delete, "", "Removes it")                                 \
  READ(Shared, Free, Get, "/v1/connect/ca/roots", connect_ca_roots, "",                                                \
      "Certificates of the mesh's authority, as Consul's clients read them")                                           \
  READ(Pool, Free, Get, "/v1/agent/connect/ca/roots", connect_ca_roots, "", "The same, also when no server answers")   \
  ACT(Named, Get, "/v1/agent/connect/ca/leaf/:service", connect_ca_leaf, "index wait",                                 \
      "A certificate with its key for a service of this node; needs a rule that lets write it")                        \
  READ(Shared, OperatorRead, Get, "/v1/connect/ca/configuration", connect_ca_configuration, "",                        \
      "What kind of authority it is")                                                                                  \
  ACT(AclWrite, Put, "/v1/connect/ca/configuration", connect_ca_configuration_put, "dc",                               \
      "Has a given CA sign: `RootCert` and `PrivateKey` in `Config`")                                                  \
  ACT(Named, Post, "/v1/agent/connect/authorize", connect_authorize, "",                                               \
      "Whether the holder of a certificate of the mesh may call `Target`")                                             \
  READ(Shared, Rows, Get, "/v1/mesh/intentions/default", intention_default, "",                                        \
      "Returns DefaultAction, the action for traffic that no intention matches")                                       \
  ACT(Named, Put, "/v1/mesh/intentions/default", intention_default_put, "",                                            \
      "Sets DefaultAction to allow or deny; requires write access to the intentions of all services")                  \
  READ(Shared, Rows, Get, "/v1/mesh/grants", grants_list, "",                                                          \
      "Who may call whom for a time, whatever the intentions say; also the last that are over")                        \
  ACT(Named, Put, "/v1/mesh/grants", grant_make, "source destination",                                                 \
      "Lets a service call another `For` a time, and says `Why`; answers its ID")                                      \
  ACT(Named, Delete, "/v1/mesh/grants", grant_end, "source destination", "Ends that sooner")                           \
  READ(Shared, Rows, Get, "/v1/config/:kind", config_list, "filter",                                                   \
      "Configuration entries of a kind: service-defaults, service-router, service-splitter, service-resolver, service-intentions, proxy-defaults, jwt-provider, ingress-gateway, api-gateway, http-route, tcp-route") \
  READ(Shared, Named, Get, "/v1/config/:kind/:name", config_show, "", "One of them")                                   \
  ACT(Named, Put, "/v1/config", config_put, "cas dc",                                                                  \
      "Writes one; true, or false if `cas` is another index. Refused: what would lead nowhere or in a circle")         \
  ACT(Named, Delete, "/v1/config/:kind/:name", config_delete, "cas dc",                                                \
      "Deletes it; true or false with `cas`, else an empty object")                                                    \
  ACT(Free, Put, "/v1/acl/bootstrap", acl_bootstrap, "",                                                               \
      "The first token of a cluster that has never had one, as that of `meshd dev`")                                   \
  READ(Own, Free, Get, "/v1/acl/replication", acl_replication, "", "Never enabled: there is one datacenter")           \
  READ(Shared, AclRead, Get, "/v1/acl/tokens", acl_tokens, "policy role servicename authmethod",                       \
      "All tokens, without their secrets")                                                                             \
  ACT(Rows, Get, "/v1/acl/token/self", acl_token_self, "", "The token of the request")                                 \
  READ(Shared, AclRead, Get, "/v1/acl/token/:id", acl_token, "expanded", "One token")                                  \
  ACT(AclWrite, Put, "/v1/acl/token", acl_token_put, "dc", "Makes a token; the answer has its secret, this once")      \
  ACT(AclWrite, Put, "/v1/acl/token/:id", acl_token_put, "dc",                                                         \
      "Replaces its description, policies, roles and identities")                                                      \
  ACT(AclWrite, Put, "/v1/acl/token/:id/clone", acl_token_clone, "dc", "Makes another one with the same rights")       \
  ACT(AclWrite, Delete, "/v1/acl/token/:id", acl_token_delete, "dc", "Deletes it")                                     \
  READ(Shared, AclRead, Get, "/v1/acl/policies", acl_policies, "", "All policies")                                     \
  READ(Shared, AclRead, Get, "/v1/acl/policy/name/*name", acl_policy_named, "", "One by its name")                     \
  READ(Shared, AclRead, Get, "/v1/acl/policy/:id", acl_policy, "", "One by its ID")                                    \
  ACT(AclWrite, Put, "/v1/acl/policy", acl_policy_put, "dc", "Makes a policy")                                         \
  ACT(AclWrite, Put, "/v1/acl/policy/:id", acl_policy_put, "dc", "Replaces it")                                        \
  ACT(AclWrite, Delete, "/v1/acl/policy/:id", acl_policy_delete, "dc", "Deletes it; who has it loses its rights")      \
  READ(Shared, AclRead, Get, "/v1/acl/roles", acl_roles, "policy", "All roles")                                        \
  READ(Shared, AclRead, Get, "/v1/acl/role/name/*name", acl_role_named, "", "One by its name")                         \
  READ(Shared, AclRead, Get, "/v1/acl/role/:id", acl_role, "", "One by its ID")                                        \
  ACT(AclWrite, Put, "/v1/acl/role", acl_role_put, "dc", "Makes a role")                                               \
  ACT(AclWrite, Put, "/v1/acl/role/:id", acl_role_put, "dc", "Replaces it")                                            \
  ACT(AclWrite, Delete, "/v1/acl/role/:id", acl_role_delete, "dc", "Deletes it; who has it loses its rights")          \
  READ(Shared, AclRead, Get, "/v1/acl/auth-methods", acl_auth_methods, "",                                             \
      "Whose JSON Web Tokens are good for a login")                                                                    \
  READ(Shared, AclRead, Get, "/v1/acl/auth-method/:name", acl_auth_method, "", "One of them")                          \
  ACT(AclWrite, Put, "/v1/acl/auth-method", acl_auth_method_put, "dc", "Makes one")                                    \
  ACT(AclWrite, Put, "/v1/acl/auth-method/:name", acl_auth_method_put, "dc", "Replaces it")                            \
  ACT(AclWrite, Delete, "/v1/acl/auth-method/:name", acl_auth_method_delete, "dc",                                     \
      "Deletes it, with its binding rules and tokens")                                                                 \
  READ(Shared, AclRead, Get, "/v1/acl/binding-rules", acl_binding_rules, "authmethod", "Which rights a login gets")    \
  READ(Shared, AclRead, Get, "/v1/acl/binding-rule/:id", acl_binding_rule, "", "One of them")                          \
  ACT(AclWrite, Put, "/v1/acl/binding-rule", acl_binding_rule_put, "dc", "Makes one")                                  \
  ACT(AclWrite, Put, "/v1/acl/binding-rule/:id", acl_binding_rule_put, "dc", "Replaces it")                            \
  ACT(AclWrite, Delete, "/v1/acl/binding-rule/:id", acl_binding_rule_delete, "dc", "Deletes it")                       \
  ACT(Free, Post, "/v1/acl/login", acl_login, "dc", "A token for the `BearerToken` of an `AuthMethod`")                \
  ACT(Named, Post, "/v1/acl/logout", acl_logout, "dc", "Deletes the token of the request, if a login has made it")     \
  READ(Own, AclRead, Get, "/v1/acl/templated-policies", acl_templates, "", "Policies that are made from a name")       \
  READ(Own, AclRead, Get, "/v1/acl/templated-policy/name/*name", acl_template, "", "One of them")                      \
  ACT(AclRead, Post, "/v1/acl/templated-policy/preview/*name", acl_template_preview, "",                               \
      "Its rules for the `Name` in the body")                                                                          \
  READ(Shared, OperatorRead, Get, "/v1/mesh/acl", acl_mode, "",                                                        \
      "The `Mode` of the API: what becomes of a request that no rule decides")                                         \
  ACT(AclWrite, Put, "/v1/mesh/acl", acl_mode_put, "", "Sets it: deny, migrating or allow")                            \
  ACT(AgentSecrets, Put, "/v1/agent/token/:name", agent_token, "",                                                     \
      "Sets the `Token` that stands for callers without one, until the agent ends: default, dns or operator")          \
  ACT(Free, Get, "/v1/status/leader", status_leader, "dc", "RPC address of the Raft leader; empty if none is known")   \
  ACT(Free, Get, "/v1/status/peers", status_peers, "dc", "RPC addresses of the Raft servers")                          \
  ACT(OperatorRead, Get, "/v1/operator/raft/configuration", raft_configuration, "dc",                                  \
      "The servers of the Raft configuration")                                                                         \
  ACT(OperatorWrite, Delete, "/v1/operator/raft/peer", raft_peer_delete, "id address dc",                              \
      "Takes a server that has failed out of the cluster, for good")                                                   \
  ACT(KeyringRead, Get, "/v1/operator/keyring", keyring_list, "local-only relay-factor",                               \
      "Keys of gossip, and how many nodes have them")                                                                  \
  ACT(KeyringWrite, Post, "/v1/operator/keyring", keyring_install, "relay-factor", "Installs a key on every node")     \
  ACT(KeyringWrite, Put, "/v1/operator/keyring", keyring_use, "force relay-factor",                                    \
      "Has every node use a key that is installed")                                                                    \
  ACT(KeyringWrite, Delete, "/v1/operator/keyring", keyring_remove, "force relay-factor",                              \
      "Removes a key that is not in use")                                                                              \
  ACT(OperatorWrite, Post, "/v1/operator/raft/transfer-leader", raft_transfer_leader, "id dc",                         \
      "Hands leadership over, to this server or to any")                                                               \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/health", autopilot_health, "dc",                                      \
      "How the servers are, and how many may fail; 429 when one is not well")                                          \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/state", autopilot_state, "dc",                                        \
      "The same by server, with its part in Raft")                                                                     \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/configuration", autopilot_configuration, "stale dc",                  \
      "When a server is well, and when it gets and loses its vote")                                                    \
  ACT(OperatorWrite, Put, "/v1/operator/autopilot/configuration", autopilot_configuration_put, "cas dc",               \
      "Sets it for the cluster, in the place of what the servers' files say")                                          \
  READ(Shared, OperatorRead, Get, "/v1/operator/usage", operator_usage, "global",                                      \
      "How many nodes, services and instances there are")                                                              \
  ACT(AclWrite, Get, "/v1/snapshot", snapshot_save, "stale raw dc",                                                    \
      "The whole state as a file ([format](formats/snapshot.md))")                                                     \
  ACT(AclWrite, Put, "/v1/snapshot", snapshot_restore, "dc", "Brings a saved state back, in one step or not at all")   \
  ACT(AgentWrite, Put, "/v1/agent/join/:address", agent_join, "wan",                                                   \
      "Done if a member of the mesh has this address; hosts join by a token: `meshctl join`")                          \
  ACT(OperatorWrite, Put, "/v1/agent/force-leave/:node", agent_force_leave, "prune wan",                               \
      "Takes a node that has failed out of the mesh, for good")                                                        \
  ACT(AgentWrite, Put, "/v1/agent/reload", agent_reload, "",                                                           \
      "Reloads the configuration atomically; header X-Mesh-Restart-Required lists keys that need a restart")           \
  ACT(AgentSecrets, Get, "/v1/agent/monitor", agent_monitor, "loglevel logjson", "The agent's log from now on")        \
  ACT(AgentRead, Get, "/v1/agent/metrics", agent_metrics, "format",                                                    \
      "Metrics as Consul's JSON: totals since the start; `format=prometheus`, or such an Accept: as /metrics")         \
  ACT(AgentSecrets, Get, "/v1/agent/metrics/stream", agent_metrics_stream, "",                                         \
      "The same every 10 s, a JSON object a line")                                                                     \
  ACT(AgentWrite, Put, "/v1/agent/leave", agent_leave, "",                                                             \
      "Takes this node out of the mesh; a server out of the cluster too")                                              \
  ACT(OperatorWrite, Delete, "/v1/mesh/members/:node", mesh_member_delete, "",                                         \
      "Takes another node out of the mesh: by name or id")                                                             \
  ACT(OperatorRead, Get, "/v1/mesh/cluster", mesh_cluster, "stale",                                                    \
      "The cluster as its leader sees it; `stale`: as the server that this agent uses does")                           \
  ACT(OperatorRead, Get, "/v1/mesh/certificates", certificates_list, "service node revoked",                           \
      "Lists unexpired and revoked certificates; service and node are exact names")                                    \
  ACT(AclWrite, Delete, "/v1/mesh/certificates/:serial", certificate_revoke, "reason",                                 \
      "Revokes a service certificate")                                                                                 \
  ACT(OperatorRead, Get, "/v1/mesh/ca", mesh_ca, "",                                                                   \
      "The roots that the mesh trusts, and who has not taken up the one that signs")                                   \
  ACT(AclWrite, Post, "/v1/mesh/ca", mesh_ca_rotate, "drill",                                                          \
      "Has a new root sign; `drill`: tells who would not follow, and changes nothing")                                 \
  ACT(AclWrite, Put, "/v1/mesh/ca", mesh_ca_adopt, "",                                                                 \
      "Has a given CA sign: `Certificate` (PEM) and `Key` (PEM, or a `SealedKey`) in the body")                        \
  ACT(AclWrite, Post, "/v1/mesh/ca/request", mesh_ca_request, "",                                                      \
      "A `CSR` for an outside CA, and its `SealedKey`; changes nothing")                                               \
  ACT(AclWrite, Delete, "/v1/mesh/ca/:root", mesh_ca_revoke, "force", "Trusts a root that was replaced no longer")     \
  ACT(AgentRead, Get, "/v1/mesh/doctor", mesh_doctor, "", "How this host is: findings, each with what to do")          \
  ACT(AgentRead, Get, "/v1/mesh/connections", mesh_connections, "source destination",                                  \
      "The connections that this agent carries at this moment")                                                        \
  ACT(AgentSecrets, Get, "/v1/mesh/tap", mesh_tap, "source destination method path status headers limit for",          \
      "HTTP requests and connections of this host as they end, a JSON object a line")                                  \
  ACT(OperatorRead, Get, "/v1/mesh/flows", mesh_flows, "service since",                                                \
      "Who has called whom in the whole mesh, by method and path, for the last 30 days")                               \
  ACT(OperatorRead, Get, "/v1/mesh/rollout", mesh_rollout, "",                                                         \
      "Which nodes lack some of the intentions, entries and policies, and which")                                      \
  ACT(OperatorRead, Get, "/v1/mesh/history", history_list, "since service node kind change limit",                     \
      "The last changes, 100 unless `limit` says: who, when, before and after ([history.md](history.md))")             \
  ACT(OperatorRead, Get, "/v1/mesh/history/state", history_state, "at service node kind",                              \
      "All rows as they were at a time")                                                                               \
  ACT(OperatorRead, Get, "/v1/mesh/history/diff", history_diff, "from to service node kind",                           \
      "Each row that differs between two times")                                                                       \
  ACT(OperatorRead, Post, "/v1/mesh/history/rollback", history_rollback, "change undo reason",                         \
      "Makes an intention, entry, policy or role what it was after a change; needs what writing it needs, too")        \
  ACT(AgentRead, Get, "/v1/mesh/explain", mesh_explain, "source destination method path header",                       \
      "Why a connection, or an HTTP request, would be made or refused, step by step, by the data plane's own tables")  \
  ACT(AgentSecrets, Post, "/v1/mesh/probe", mesh_probe, "source destination method path header",                       \
      "The steps of explain, plus a test connection to each instance that names the failing hop")                      \
  ACT(AgentRead, Get, "/v1/mesh/whoami", mesh_whoami, "uid cgroup",                                                    \
      "Who a process of this host with this user and cgroup is when it calls")                                         \
  ACT(AclWrite, Post, "/v1/mesh/join-tokens", mesh_join_token_create, "",                                              \
      "Makes a join token; the answer shows it, once")                                                                 \
  ACT(AclWrite, Get, "/v1/mesh/join-tokens", mesh_join_token_list, "",                                                 \
      "Lists join tokens, without secrets, and the hosts that joined with them")                                       \
  ACT(AclWrite, Delete, "/v1/mesh/join-tokens/:id", mesh_join_token_delete, "", "Revokes a join token")                \
  ACT(Free, Get, "/v1/mesh/ready", mesh_ready, "",                                                                     \
      "200 if this host is ready to use the mesh, otherwise 503 with the reason ([hosts.md](hosts.md))")               \
  ACT(AgentRead, Get, "/metrics", metrics, "", "Metrics in the Prometheus text format ([metrics.md](metrics.md))")
