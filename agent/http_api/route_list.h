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
// With a partial catalog, a Shared read goes to a server unless its handler names its topics (Reading::use_service).
// Policy is like Shared, for handlers that read no nodes, instances or checks; it is always answered locally.
// sites.cc says whether a route is local, served from a peer's import, or forwarded to a sibling.
// Access: what the caller needs (access.h).
// The order is that of docs/reference/api.md: `MESH_UPDATE=1 unit_http_api` writes it anew.
#pragma once

#define MESH_ROUTES(READ, ACT)                                                                                         \
  READ(Own, AgentRead, Get, "/v1/agent/self", agent_self, "",                                                          \
      "Returns the agent's configuration, version and member entry")                                                   \
  ACT(AgentWrite, Get, "/v1/agent/host", agent_host, "", "Returns the host's memory, CPU, disk and operating system")  \
  READ(Own, Free, Get, "/v1/agent/version", agent_version, "",                                                         \
      "Returns the supported Consul API version and the agent's version")                                              \
  READ(Own, Rows, Get, "/v1/agent/members", agent_members, "wan filter",                                               \
      "Lists gossip members; status is 1 (alive), 3 (left) or 4 (failed)")                                             \
  READ(Own, Rows, Get, "/v1/agent/services", agent_services, "filter", "Lists this agent's services by ID")            \
  READ(Content, Named, Get, "/v1/agent/service/+id", agent_service, "hash wait",                                       \
      "Returns a local service; with `hash`, blocks until its ContentHash differs")                                    \
  ACT(Named, Get, "/v1/agent/health/service/id/+id", agent_health_by_id, "format",                                     \
      "Returns a local service's health: 200 passing, 429 warning, 503 critical or in maintenance")                    \
  ACT(Named, Get, "/v1/agent/health/service/name/:service", agent_health_by_name, "format",                            \
      "Returns the worst health among local services with this name")                                                  \
  READ(Own, Rows, Get, "/v1/agent/checks", agent_checks, "filter", "Lists this agent's checks by ID")                  \
  ACT(Named, Put, "/v1/agent/service/register", agent_service_register, "replace-existing-checks",                     \
      "Registers or replaces a service on this agent")                                                                 \
  ACT(Named, Put, "/v1/agent/service/deregister/+id", agent_service_deregister, "",                                    \
      "Removes a service and its checks")                                                                              \
  ACT(Named, Put, "/v1/agent/service/maintenance/+id", agent_service_maintenance, "enable reason",                     \
      "Enables or disables maintenance mode for a service; persists across restarts")                                  \
  ACT(Named, Put, "/v1/agent/maintenance", agent_maintenance, "enable reason",                                         \
      "Enables or disables maintenance mode for the node")                                                             \
  ACT(Named, Put, "/v1/agent/check/register", agent_check_register, "", "Registers or replaces a check")               \
  ACT(Named, Put, "/v1/agent/check/deregister/+id", agent_check_deregister, "", "Removes a check")                     \
  ACT(Named, Put, "/v1/agent/check/pass/+id", agent_check_pass, "note", "Reports a TTL check as passing")              \
  ACT(Named, Put, "/v1/agent/check/warn/+id", agent_check_warn, "note", "Reports a TTL check as warning")              \
  ACT(Named, Put, "/v1/agent/check/fail/+id", agent_check_fail, "note", "Reports a TTL check as critical")             \
  ACT(Named, Put, "/v1/agent/check/update/+id", agent_check_update, "", "Reports status and output of a TTL check")    \
  ACT(Named, Put, "/v1/catalog/register", catalog_register, "dc",                                                      \
      "Writes a node, a service and checks to the catalog")                                                            \
  ACT(Named, Put, "/v1/catalog/deregister", catalog_deregister, "dc", "Removes a node, a service or a check")          \
  READ(Own, Free, Get, "/v1/catalog/datacenters", catalog_datacenters, "", "Lists datacenters")                        \
  READ(Shared, Rows, Get, "/v1/catalog/nodes", catalog_nodes, "node-meta near filter", "Lists nodes")                  \
  READ(Shared, Rows, Get, "/v1/catalog/services", catalog_services, "node-meta filter registered",                     \
      "Lists service names and their tags")                                                                            \
  READ(Shared, Named, Get, "/v1/discovery-chain/:service", discovery_chain, "",                                        \
      "Returns a service's routing, compiled from the configuration entries")                                          \
  READ(Shared, Rows, Get, "/v1/catalog/service/:service", catalog_service, "tag node-meta near filter merge-central-config", \
      "Lists all instances of a service, regardless of health")                                                        \
  READ(Shared, Rows, Get, "/v1/catalog/connect/:service", catalog_connect, "tag node-meta near filter",                \
      "Lists a service's Connect-native instances and connect proxies")                                                \
  READ(Shared, Named, Get, "/v1/catalog/gateway-services/:gateway", catalog_gateway_services, "",                      \
      "Lists the services of an ingress or terminating gateway")                                                       \
  READ(Shared, Rows, Get, "/v1/catalog/node/+node", catalog_node, "filter",                                            \
      "Returns a node and its services, keyed by service ID")                                                          \
  READ(Shared, Rows, Get, "/v1/catalog/node-services/+node", catalog_node_services, "filter merge-central-config",     \
      "Returns a node and a list of its services")                                                                     \
  READ(Shared, Rows, Get, "/v1/health/node/+node", health_node, "filter", "Lists a node's checks")                     \
  READ(Shared, Rows, Get, "/v1/health/checks/:service", health_checks, "node-meta near filter",                        \
      "Lists a service's checks")                                                                                      \
  READ(Shared, Rows, Get, "/v1/health/service/:service", health_service, "passing tag node-meta near filter merge-central-config sameness-group", \
      "Lists a service's instances with their nodes and checks")                                                       \
  READ(Shared, Rows, Get, "/v1/health/connect/:service", health_connect, "passing tag node-meta near filter",          \
      "Lists a service's Connect-capable instances with their nodes and checks")                                       \
  READ(Shared, Rows, Get, "/v1/health/ingress/:service", health_ingress, "passing tag node-meta near filter",          \
      "Lists the ingress gateways that route to a service, with their checks")                                         \
  READ(Shared, Rows, Get, "/v1/health/state/:state", health_state, "node-meta near filter",                            \
      "Lists checks by state: any, passing, warning or critical")                                                      \
  ACT(Named, Get, "/v1/kv/*key", kv_get, "recurse keys separator raw index wait stale consistent dc",                  \
      "Reads a key, or all keys with a prefix")                                                                        \
  ACT(Named, Put, "/v1/kv/*key", kv_put, "flags cas acquire release dc", "Writes a key; returns true or false")        \
  ACT(Named, Delete, "/v1/kv/*key", kv_delete, "recurse cas dc",                                                       \
      "Deletes a key, or all keys with a prefix; returns true or false")                                               \
  ACT(Named, Put, "/v1/txn", txn, "stale consistent dc",                                                               \
      "Applies up to 128 operations atomically, or returns 409. Verbs for keys, nodes, services and checks: get, set, cas, delete, delete-cas. For keys only: delete-tree, lock, unlock, get-or-empty, get-tree, check-index, check-session, check-not-exists") \
  ACT(Named, Put, "/v1/session/create", session_create, "dc", "Creates a session and returns its ID")                  \
  ACT(Named, Put, "/v1/session/destroy/:session", session_destroy, "dc",                                               \
      "Destroys a session and releases or deletes its keys")                                                           \
  ACT(Named, Put, "/v1/session/renew/:session", session_renew, "dc",                                                   \
      "Renews a session's TTL; 404 if it has expired")                                                                 \
  ACT(Rows, Get, "/v1/session/info/:session", session_info, "index wait stale consistent dc",                          \
      "Returns a session, or an empty list")                                                                           \
  ACT(Rows, Get, "/v1/session/node/+node", session_node, "index wait stale consistent dc", "Lists a node's sessions")  \
  ACT(Rows, Get, "/v1/session/list", session_list, "index wait stale consistent dc", "Lists all sessions")             \
  READ(Pool, Rows, Get, "/v1/coordinate/nodes", coordinate_nodes, "",                                                  \
      "Lists network coordinates, whose distance estimates round-trip time")                                           \
  READ(Pool, Rows, Get, "/v1/coordinate/node/+node", coordinate_node, "", "Returns a node's network coordinate")       \
  ACT(Named, Put, "/v1/coordinate/update", coordinate_update, "dc", "Sets an external node's network coordinate")      \
  READ(Own, Rows, Get, "/v1/coordinate/datacenters", coordinate_datacenters, "",                                       \
      "Lists the servers' network coordinates")                                                                        \
  ACT(Named, Put, "/v1/event/fire/:name", event_fire, "node service tag dc",                                           \
      "Sends an event of at most 512 bytes to all nodes")                                                              \
  READ(Pool, Rows, Get, "/v1/event/list", event_list, "name", "Lists recent events for this node")                     \
  ACT(Named, Post, "/v1/query", query_put, "dc", "Creates a prepared query and returns its ID")                        \
  READ(Policy, Rows, Get, "/v1/query", query_list, "redact", "Lists prepared queries")                                 \
  READ(Policy, Named, Get, "/v1/query/:id", query_show, "redact", "Returns a list with one prepared query")            \
  ACT(Named, Put, "/v1/query/:id", query_put, "dc", "Replaces a prepared query")                                       \
  ACT(Named, Delete, "/v1/query/:id", query_delete, "dc", "Deletes a prepared query")                                  \
  READ(Shared, Rows, Get, "/v1/query/:id/execute", query_execute, "near limit connect",                                \
      "Executes a query by ID or name; returns healthy instances, shuffled or nearest first")                          \
  READ(Policy, Named, Get, "/v1/query/:id/explain", query_explain, "redact",                                           \
      "Shows how a query template expands for a name")                                                                 \
  READ(Policy, Rows, Get, "/v1/connect/intentions", intentions_list, "filter", "Lists intentions")                     \
  READ(Policy, Named, Get, "/v1/connect/intentions/exact", intention_exact, "source destination",                      \
      "Returns the intention for a source and destination")                                                            \
  READ(Policy, Named, Get, "/v1/connect/intentions/match", intentions_match, "by name",                                \
      "Lists the intentions that match a source or destination, in precedence order")                                  \
  READ(Policy, Named, Get, "/v1/connect/intentions/check", intention_check, "source destination",                      \
      "Tests whether the proxy would allow a connection")                                                              \
  ACT(Named, Put, "/v1/connect/intentions/exact", intention_exact_put, "source destination cas",                       \
      "Creates or replaces the intention for a source and destination")                                                \
  ACT(Named, Delete, "/v1/connect/intentions/exact", intention_exact_delete, "source destination cas",                 \
      "Deletes the intention for a source and destination")                                                            \
  ACT(Named, Post, "/v1/connect/intentions", intention_create, "", "Creates an intention and returns its ID")          \
  READ(Policy, Named, Get, "/v1/connect/intentions/:id", intention_by_id, "", "Returns an intention")                  \
  ACT(Named, Put, "/v1/connect/intentions/:id", intention_update, "", "Replaces an intention")                         \
  ACT(Named, Delete, "/v1/connect/intentions/:id", intention_delete, "", "Deletes an intention")                       \
  READ(Policy, Free, Get, "/v1/connect/ca/roots", connect_ca_roots, "",                                                \
      "Lists the CA's root certificates")                                                                              \
  READ(Pool, Free, Get, "/v1/agent/connect/ca/roots", connect_ca_roots, "",                                            \
      "Lists the CA's root certificates, even if no server is reachable")                                              \
  ACT(Named, Get, "/v1/agent/connect/ca/leaf/:service", connect_ca_leaf, "index wait",                                 \
      "Returns a certificate and key for a local service; requires an explicit `service:write` rule")                  \
  ACT(Free, Get, "/v1/spiffe/keys", spiffe_keys, "", "Returns the JSON Web Key Set that verifies JWT-SVIDs")           \
  ACT(Free, Get, "/v1/spiffe/.well-known/openid-configuration", spiffe_discovery, "",                                  \
      "Returns the OIDC discovery document for JWT-SVIDs; requires `library_mode.jwt_issuer`")                         \
  READ(Policy, OperatorRead, Get, "/v1/connect/ca/configuration", connect_ca_configuration, "",                        \
      "Returns the CA configuration")                                                                                  \
  ACT(AclWrite, Put, "/v1/connect/ca/configuration", connect_ca_configuration_put, "dc",                               \
      "Sets `LeafCertTTL`, or switches to the CA given by `RootCert` and `PrivateKey`, all in `Config`")               \
  ACT(Named, Post, "/v1/agent/connect/authorize", connect_authorize, "",                                               \
      "Tests whether a client certificate's identity may call `Target`")                                               \
  READ(Policy, Rows, Get, "/v1/mesh/intentions/default", intention_default, "",                                        \
      "Returns DefaultAction, the action for traffic that no intention matches")                                       \
  ACT(Named, Put, "/v1/mesh/intentions/default", intention_default_put, "",                                            \
      "Sets DefaultAction to allow or deny; requires write access to the intentions of all services")                  \
  READ(Policy, Rows, Get, "/v1/mesh/grants", grants_list, "",                                                          \
      "Lists active and recently expired temporary grants, which override intentions")                                 \
  ACT(Named, Put, "/v1/mesh/grants", grant_make, "source destination",                                                 \
      "Creates a grant with the duration `For` and the reason `Why`; returns its ID")                                  \
  ACT(Named, Delete, "/v1/mesh/grants", grant_end, "source destination", "Revokes a grant")                            \
  ACT(PeeringWrite, Post, "/v1/peering/token", peering_token, "",                                                      \
      "Generates a single-use [peering token](peering-api.md); also requires `acl:write`")                             \
  ACT(PeeringWrite, Post, "/v1/peering/establish", peering_establish, "",                                              \
      "Peers with the cluster that generated `PeeringToken`; also requires `acl:write`")                               \
  READ(Policy, PeeringRead, Get, "/v1/peering/:name", peering_show, "",                                                \
      "Returns a peering and its status")                                                                              \
  ACT(PeeringWrite, Put, "/v1/peering/:name", peering_update, "",                                                      \
      "Changes a peering's settings; also requires `acl:write`")                                                       \
  ACT(PeeringWrite, Delete, "/v1/peering/:name", peering_delete, "",                                                   \
      "Deletes a peering and its imported services")                                                                   \
  READ(Policy, PeeringRead, Get, "/v1/peerings", peering_list, "",                                                     \
      "Lists peerings")                                                                                                \
  READ(Shared, MeshRead, Get, "/v1/exported-services", exported_services, "",                                          \
      "Lists exported services and the peers that receive them")                                                       \
  READ(Shared, MeshRead, Get, "/v1/imported-services", imported_services, "",                                          \
      "Lists imported services and the peers that they come from")                                                     \
  READ(Policy, Rows, Get, "/v1/config/:kind", config_list, "filter nanoseconds",                                       \
      "Configuration entries of a kind: service-defaults, service-router, service-splitter, service-resolver, service-intentions, proxy-defaults, jwt-provider, ingress-gateway, api-gateway, http-route, tcp-route, inline-certificate, exported-services, sameness-group, terminating-gateway, mesh") \
  READ(Policy, Named, Get, "/v1/config/:kind/:name", config_show, "nanoseconds", "Returns a configuration entry")      \
  ACT(Named, Put, "/v1/config", config_put, "cas dc",                                                                  \
      "Writes an entry; returns false if `cas` does not match. Dangling references and loops are rejected")            \
  ACT(Named, Delete, "/v1/config/:kind/:name", config_delete, "cas dc",                                                \
      "Deletes an entry; returns true or false with `cas`, otherwise an empty object")                                 \
  ACT(Free, Put, "/v1/acl/bootstrap", acl_bootstrap, "",                                                               \
      "Creates the first token of a cluster that has never had one, such as `meshd dev`")                              \
  READ(Own, Free, Get, "/v1/acl/replication", acl_replication, "", "Reports that ACL replication is disabled")         \
  READ(Policy, AclRead, Get, "/v1/acl/tokens", acl_tokens, "policy role servicename authmethod redact",                \
      "Lists tokens")                                                                                                  \
  ACT(Rows, Get, "/v1/acl/token/self", acl_token_self, "", "Returns the request's token")                              \
  READ(Policy, AclRead, Get, "/v1/acl/token/:id", acl_token, "expanded redact", "Returns a token")                     \
  ACT(AclWrite, Put, "/v1/acl/token", acl_token_put, "dc", "Creates a token and returns its secret")                   \
  ACT(AclWrite, Put, "/v1/acl/token/:id", acl_token_put, "dc cas redact",                                              \
      "Replaces a token's description, policies, roles and identities")                                                \
  ACT(AclWrite, Put, "/v1/acl/token/:id/clone", acl_token_clone, "dc", "Creates a token with the same permissions")    \
  ACT(AclWrite, Delete, "/v1/acl/token/:id", acl_token_delete, "dc cas", "Deletes a token")                            \
  READ(Policy, AclRead, Get, "/v1/acl/policies", acl_policies, "", "Lists policies")                                   \
  READ(Policy, AclRead, Get, "/v1/acl/policy/name/*name", acl_policy_named, "", "Returns a policy by name")            \
  READ(Policy, AclRead, Get, "/v1/acl/policy/:id", acl_policy, "", "Returns a policy by ID")                           \
  ACT(AclWrite, Put, "/v1/acl/policy", acl_policy_put, "dc", "Creates a policy")                                       \
  ACT(AclWrite, Put, "/v1/acl/policy/:id", acl_policy_put, "dc cas", "Replaces a policy")                              \
  ACT(AclWrite, Delete, "/v1/acl/policy/:id", acl_policy_delete, "dc cas",                                             \
      "Deletes a policy, which revokes its permissions")                                                               \
  READ(Policy, AclRead, Get, "/v1/acl/roles", acl_roles, "policy", "Lists roles")                                      \
  READ(Policy, AclRead, Get, "/v1/acl/role/name/*name", acl_role_named, "", "Returns a role by name")                  \
  READ(Policy, AclRead, Get, "/v1/acl/role/:id", acl_role, "", "Returns a role by ID")                                 \
  ACT(AclWrite, Put, "/v1/acl/role", acl_role_put, "dc", "Creates a role")                                             \
  ACT(AclWrite, Put, "/v1/acl/role/:id", acl_role_put, "dc cas", "Replaces a role")                                    \
  ACT(AclWrite, Delete, "/v1/acl/role/:id", acl_role_delete, "dc cas",                                                 \
      "Deletes a role, which revokes its permissions")                                                                 \
  READ(Policy, AclRead, Get, "/v1/acl/auth-methods", acl_auth_methods, "",                                             \
      "Lists auth methods")                                                                                            \
  READ(Policy, AclRead, Get, "/v1/acl/auth-method/:name", acl_auth_method, "redact", "Returns an auth method")         \
  ACT(AclWrite, Put, "/v1/acl/auth-method", acl_auth_method_put, "dc", "Creates or replaces an auth method")           \
  ACT(AclWrite, Put, "/v1/acl/auth-method/:name", acl_auth_method_put, "dc cas",                                       \
      "Creates or replaces an auth method")                                                                            \
  ACT(AclWrite, Delete, "/v1/acl/auth-method/:name", acl_auth_method_delete, "dc cas",                                 \
      "Deletes an auth method with its binding rules and tokens")                                                      \
  READ(Policy, AclRead, Get, "/v1/acl/binding-rules", acl_binding_rules, "authmethod", "Lists binding rules")          \
  READ(Policy, AclRead, Get, "/v1/acl/binding-rule/:id", acl_binding_rule, "", "Returns a binding rule")               \
  ACT(AclWrite, Put, "/v1/acl/binding-rule", acl_binding_rule_put, "dc", "Creates a binding rule")                     \
  ACT(AclWrite, Put, "/v1/acl/binding-rule/:id", acl_binding_rule_put, "dc cas", "Replaces a binding rule")            \
  ACT(AclWrite, Delete, "/v1/acl/binding-rule/:id", acl_binding_rule_delete, "dc cas", "Deletes a binding rule")       \
  ACT(Free, Post, "/v1/acl/login", acl_login, "dc", "Exchanges the `BearerToken` of an `AuthMethod` for an ACL token") \
  ACT(Free, Post, "/v1/acl/oidc/auth-url", oidc_auth_url, "dc",                                                        \
      "Starts a [single sign-on](sso.md) and returns the `AuthURL` for the browser")                                   \
  ACT(Free, Post, "/v1/acl/oidc/callback", oidc_callback, "dc",                                                        \
      "Exchanges the `State` and `Code` of the provider's redirect for an ACL token")                                  \
  ACT(Named, Post, "/v1/acl/logout", acl_logout, "dc", "Deletes the request's token if a login created it")            \
  READ(Own, AclRead, Get, "/v1/acl/templated-policies", acl_templates, "", "Lists templated policies")                 \
  READ(Own, AclRead, Get, "/v1/acl/templated-policy/name/*name", acl_template, "", "Returns a templated policy")       \
  ACT(AclRead, Post, "/v1/acl/templated-policy/preview/*name", acl_template_preview, "",                               \
      "Renders a templated policy for the `Name` in the body")                                                         \
  READ(Policy, OperatorRead, Get, "/v1/mesh/acl", acl_mode, "",                                                        \
      "Returns the ACL `Mode`, which decides requests that match no rule")                                             \
  ACT(AclWrite, Put, "/v1/mesh/acl", acl_mode_put, "", "Sets the ACL mode to deny, migrating or allow")                \
  READ(Policy, AclRead, Get, "/v1/mesh/acl/secrets", acl_secrets, "",                                                  \
      "Returns how token `Secrets` are stored")                                                                        \
  ACT(AclWrite, Put, "/v1/mesh/acl/secrets", acl_secrets_put, "",                                                      \
      "Sets `Secrets` to readable, or to hashed, which erases the stored secrets")                                     \
  READ(Policy, OperatorRead, Get, "/v1/mesh/migration", migration_status, "",                                        \
       "Returns the phase and progress of a migration from Consul")                                                  \
  ACT(AclWrite, Get, "/v1/mesh/migration/rows", migration_rows, "",                                                  \
      "Returns the catalog in binary form; internal to `meshctl migrate`")                                           \
  ACT(AclWrite, Put, "/v1/mesh/migration/rows", migration_write, "",                                                 \
      "Stores a batch of Consul's objects; internal to `meshctl migrate`")                                           \
  ACT(AgentSecrets, Put, "/v1/agent/token/:name", agent_token, "",                                                     \
      "Sets the agent's default, dns or operator `Token`; see `token_persistence`")                                    \
  ACT(Free, Get, "/v1/status/leader", status_leader, "dc",                                                             \
      "Returns the Raft leader's RPC address, or an empty string")                                                     \
  ACT(Free, Get, "/v1/status/peers", status_peers, "dc", "Lists the servers' RPC addresses")                           \
  ACT(OperatorRead, Get, "/v1/operator/raft/configuration", raft_configuration, "dc",                                  \
      "Returns the Raft configuration")                                                                                \
  ACT(OperatorWrite, Delete, "/v1/operator/raft/peer", raft_peer_delete, "id address dc",                              \
      "Permanently removes a failed server")                                                                           \
  ACT(KeyringRead, Get, "/v1/operator/keyring", keyring_list, "local-only relay-factor",                               \
      "Lists gossip keys and how many nodes have each")                                                                \
  ACT(KeyringWrite, Post, "/v1/operator/keyring", keyring_install, "relay-factor",                                     \
      "Installs a gossip key on every node")                                                                           \
  ACT(KeyringWrite, Put, "/v1/operator/keyring", keyring_use, "force relay-factor",                                    \
      "Makes an installed gossip key the primary key")                                                                 \
  ACT(KeyringWrite, Delete, "/v1/operator/keyring", keyring_remove, "force relay-factor",                              \
      "Removes a gossip key other than the primary")                                                                   \
  ACT(OperatorWrite, Post, "/v1/operator/raft/transfer-leader", raft_transfer_leader, "id dc",                         \
      "Transfers leadership, optionally to a given server")                                                            \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/health", autopilot_health, "dc",                                      \
      "Returns server health and failure tolerance; 429 if a server is unhealthy")                                     \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/state", autopilot_state, "dc",                                        \
      "Returns each server's health and Raft role")                                                                    \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/configuration", autopilot_configuration, "stale dc",                  \
      "Returns the thresholds for server health, promotion and demotion")                                              \
  ACT(OperatorWrite, Put, "/v1/operator/autopilot/configuration", autopilot_configuration_put, "cas dc",               \
      "Sets the autopilot configuration, overriding the servers' files")                                               \
  READ(Policy, OperatorRead, Get, "/v1/operator/replication", replication, "",                                         \
      "Returns Replication, which determines how much of the catalog agents hold")                                     \
  ACT(OperatorWrite, Put, "/v1/operator/replication", replication_put, "dc",                                           \
      "Sets Replication to full, auto or subscriptions")                                                               \
  ACT(OperatorWrite, Post, "/v1/operator/reset-time", reset_time, "dc",                                                \
      "Lowers a cluster time that is in the future; returns false if it is not")                                       \
  READ(Shared, OperatorRead, Get, "/v1/operator/usage", operator_usage, "global",                                      \
      "Counts nodes, services and instances")                                                                          \
  ACT(AclWrite, Get, "/v1/snapshot", snapshot_save, "stale raw dc",                                                    \
      "Saves a snapshot ([format](../internals/formats/snapshot.md))")                                                 \
  ACT(AclWrite, Put, "/v1/snapshot", snapshot_restore, "dc", "Restores a snapshot atomically")                         \
  ACT(AgentWrite, Put, "/v1/agent/join/:address", agent_join, "wan",                                                   \
      "Succeeds if a member has this address; to add a host, use `meshctl join`")                                      \
  ACT(OperatorWrite, Put, "/v1/agent/force-leave/:node", agent_force_leave, "prune wan",                               \
      "Permanently removes a failed node")                                                                             \
  ACT(AgentWrite, Put, "/v1/agent/reload", agent_reload, "",                                                           \
      "Reloads the configuration atomically; header X-Mesh-Restart-Required lists keys that need a restart")           \
  ACT(AgentSecrets, Get, "/v1/agent/monitor", agent_monitor, "loglevel logjson", "Streams the agent's log")            \
  ACT(AgentRead, Get, "/v1/agent/metrics", agent_metrics, "format",                                                    \
      "Returns totals since startup in Consul's JSON format, or in Prometheus format if requested")                    \
  ACT(AgentSecrets, Get, "/v1/agent/metrics/stream", agent_metrics_stream, "",                                         \
      "Streams the metrics as one JSON line every 10 s")                                                               \
  ACT(AgentWrite, Put, "/v1/agent/leave", agent_leave, "",                                                             \
      "Removes this node from the mesh and, if it is a server, from the Raft cluster")                                 \
  ACT(OperatorWrite, Delete, "/v1/mesh/members/:node", mesh_member_delete, "",                                         \
      "Removes another node by name or ID")                                                                            \
  ACT(OperatorRead, Get, "/v1/mesh/cluster", mesh_cluster, "stale",                                                    \
      "Returns the leader's view of the cluster or, with `stale`, that of this agent's server")                        \
  ACT(OperatorRead, Get, "/v1/mesh/certificates", certificates_list, "service node revoked",                           \
      "Lists unexpired and revoked certificates; service and node are exact names")                                    \
  ACT(AclWrite, Delete, "/v1/mesh/certificates/:serial", certificate_revoke, "reason",                                 \
      "Revokes a service certificate")                                                                                 \
  READ(Content, Rows, Get, "/v1/mesh/gateway-certificates", gateway_certificates, "hash wait",                         \
      "Lists the ACME and inline certificates of API gateways, with their expiry and failures")                        \
  ACT(Named, Post, "/v1/mesh/gateway-certificates/:host/renew", gateway_certificate_renew, "",                         \
      "Starts an ACME order for a host; requires mesh:write")                                                          \
  ACT(OperatorRead, Get, "/v1/mesh/ca", mesh_ca, "",                                                                   \
      "Lists the trusted roots and the hosts that do not use the active one yet")                                      \
  ACT(AclWrite, Post, "/v1/mesh/ca", mesh_ca_rotate, "drill",                                                          \
      "Rotates the root CA; `drill` only lists the hosts that would not follow")                                       \
  ACT(AclWrite, Put, "/v1/mesh/ca", mesh_ca_adopt, "",                                                                 \
      "Switches to the CA given by `Certificate` (PEM) and `Key` (PEM or a `SealedKey`)")                              \
  ACT(AclWrite, Post, "/v1/mesh/ca/request", mesh_ca_request, "",                                                      \
      "Generates a `CSR` for an external CA, and its `SealedKey`; changes nothing")                                    \
  ACT(AclWrite, Delete, "/v1/mesh/ca/:root", mesh_ca_revoke, "force", "Stops trusting a replaced root")                \
  ACT(AgentRead, Get, "/v1/mesh/doctor", mesh_doctor, "node", "Diagnoses this host and suggests a fix for each finding") \
  ACT(AgentRead, Get, "/v1/mesh/connections", mesh_connections, "source destination node",                             \
      "Lists this agent's open proxied connections")                                                                   \
  ACT(AgentSecrets, Get, "/v1/mesh/tap", mesh_tap, "source destination method path status headers limit for node hosts", \
      "Streams the completed requests and connections of this host, or of a service's hosts")                          \
  ACT(AgentRead, Get, "/v1/mesh/traffic", mesh_traffic, "for node",                                                    \
      "Samples this host's rates, errors and latency per service pair, like `meshctl top --json`")                     \
  ACT(AgentRead, Get, "/v1/mesh/tax", mesh_tax, "service for node",                                                    \
      "Returns the mesh's latency and CPU overhead on this host, like `meshctl tax --json`")                           \
  ACT(Rows, Get, "/v1/mesh/summary", mesh_summary, "only",                                                             \
      "Counts healthy instances by service and node ([mesh-wide API](mesh-api.md))")                                   \
  ACT(Rows, Get, "/v1/mesh/problems", mesh_problems, "service hash wait",                                              \
      "Lists what is broken and why, worst first; with `hash`, blocks until the list changes")                         \
  READ(Content, Rows, Get, "/v1/mesh/changes", mesh_changes, "hash wait",                                              \
      "Returns each table's index; with `hash`, blocks until one changes")                                             \
  READ(Policy, Rows, Get, "/v1/mesh/apis", mesh_api_list, "",                                                          \
      "Lists the imported OpenAPI documents and the routes that use them")                                             \
  READ(Policy, Named, Get, "/v1/mesh/apis/:name", mesh_api_show, "",                                                   \
      "Returns an imported OpenAPI document's routes and operations")                                                  \
  ACT(Named, Get, "/v1/mesh/api-usage", mesh_api_usage, "since api provider",                                          \
      "Returns recent traffic by API operation, and each consumer's requests and quotas")                              \
  ACT(Rows, Get, "/v1/mesh/traffic/history", mesh_traffic_history, "since from to by service source destination",      \
      "Returns the mesh's rates, errors and latency per service pair for up to a day")                                 \
  ACT(Named, Post, "/v1/mesh/preview", mesh_preview, "since",                                                          \
      "Validates a policy change and tests it on the recorded flows; writes nothing")                                  \
  ACT(OperatorRead, Get, "/v1/mesh/suggest", mesh_suggest, "service since",                                            \
      "Proposes intentions that allow only the recorded traffic")                                                      \
  READ(Policy, Rows, Get, "/v1/mesh/config", mesh_config_list, "",                                                     \
      "Lists the names of all configuration entries")                                                                  \
  READ(Policy, Named, Get, "/v1/mesh/config/:kind/:name", mesh_config_yaml, "",                                        \
      "Returns a configuration entry as YAML")                                                                         \
  ACT(Named, Get, "/v1/mesh/canaries/:service", canary_get, "",                                                        \
      "Returns a canary's step and its figures next to the baseline's")                                                \
  ACT(Named, Post, "/v1/mesh/canaries/:service", canary_control, "action full cas",                                    \
      "Promotes, pauses, resumes or aborts a canary; requires write access to its splitter")                           \
  ACT(Rows, Get, "/v1/mesh/rights", mesh_rights, "check",                                                              \
      "Tests the caller's permissions and names each missing rule")                                                    \
  ACT(Named, Post, "/v1/mesh/rights/config", mesh_entry_rights, "delete",                                              \
      "Tests whether the caller may write the configuration entry in the body; writes nothing")                        \
  ACT(Free, Get, "/v1/mesh/oidc/methods", oidc_methods, "",                                                            \
      "Lists the names of the auth methods for [single sign-on](sso.md)")                                              \
  ACT(Free, Post, "/v1/mesh/oidc/device", oidc_device, "dc",                                                           \
      "Starts a single sign-on with the device flow")                                                                  \
  ACT(Free, Post, "/v1/mesh/oidc/poll", oidc_poll, "dc",                                                               \
      "Returns the ACL token of a device flow, or 202 while the user has not confirmed it")                            \
  ACT(Free, Get, "/v1/mesh/ui", ui_settings, "",                                                                       \
      "Returns the web UI's settings")                                                                                 \
  ACT(Rows, Post, "/v1/mesh/ui/codes", ui_code_create, "",                                                             \
      "Creates a single-use sign-in code with the caller's permissions")                                               \
  ACT(Free, Post, "/v1/mesh/ui/session", ui_session_create, "",                                                        \
      "Exchanges a sign-in `Code` for a session token")                                                                \
  ACT(Free, Delete, "/v1/mesh/ui/session", ui_session_delete, "",                                                      \
      "Ends the request's UI session")                                                                                 \
  ACT(OperatorRead, Get, "/v1/mesh/flows", mesh_flows, "service since",                                                \
      "Lists the mesh's traffic flows of the last 30 days, by method and path")                                        \
  ACT(Named, Get, "/v1/mesh/rollout", mesh_rollout, "min-level",                                                       \
      "Lists nodes that have not applied the latest intentions, entries and policies")                                 \
  ACT(OperatorRead, Get, "/v1/mesh/history", history_list, "since service node kind name change limit undoable",       \
      "Lists recent changes, 100 by default ([change history](../observability.md#change-history))")                   \
  ACT(OperatorRead, Get, "/v1/mesh/history/state", history_state, "at service node kind",                              \
      "Returns the state at a past time")                                                                              \
  ACT(OperatorRead, Get, "/v1/mesh/history/diff", history_diff, "from to service node kind",                           \
      "Lists the rows that differ between two times")                                                                  \
  ACT(OperatorRead, Post, "/v1/mesh/history/rollback", history_rollback, "change kind name undo reason cas",           \
      "Restores an intention, entry, policy or role to its state after a change; requires write access to it")         \
  ACT(AgentRead, Get, "/v1/mesh/explain", mesh_explain, "source destination method path header node",                  \
      "Explains step by step how the proxy would route and authorize a connection or request")                         \
  ACT(Named, Get, "/v1/mesh/explain/route", mesh_explain_route, "source destination method path header",               \
      "Explains only the route and its filters; requires write access to the destination")                             \
  ACT(AgentSecrets, Post, "/v1/mesh/probe", mesh_probe, "source destination method path header node",                  \
      "Like explain, but also connects to each instance and names the failing hop")                                    \
  ACT(AgentRead, Get, "/v1/mesh/whoami", mesh_whoami, "uid cgroup",                                                    \
      "Returns the mesh identity of a local process with this user and cgroup")                                        \
  ACT(AclWrite, Post, "/v1/mesh/join-tokens", mesh_join_token_create, "",                                              \
      "Creates a join token; only this response contains its secret")                                                  \
  ACT(AclWrite, Get, "/v1/mesh/join-tokens", mesh_join_token_list, "",                                                 \
      "Lists join tokens, without secrets, and the hosts that joined with them")                                       \
  ACT(AclWrite, Delete, "/v1/mesh/join-tokens/:id", mesh_join_token_delete, "", "Revokes a join token")                \
  ACT(Free, Get, "/v1/mesh/ready", mesh_ready, "",                                                                     \
      "200 if this host is ready to use the mesh, otherwise 503 with the reason ([hosts](../hosts.md))")               \
  ACT(AgentRead, Get, "/metrics", metrics, "", "Metrics in the Prometheus text format ([metrics.md](metrics.md))")
