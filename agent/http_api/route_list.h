// The table of routes: one line per endpoint. The declaration of its handler, dispatch, 405 and docs/reference/api.md follow
// from the line; a handler is defined as `handlers::NAME`, which does not compile without a line here.
//
//   READ(scope, access, method, path, handler, parameters)   answered from the agent's view, at once or when it changes
//   ACT(access, method, path, handler, parameters)           answered by somebody else: the agent loop, the servers
//
// In a path ":name" is one segment, "+name" the rest, "*name" the rest or nothing. `parameters` names those of its own in order, by
// spaces. Describe an endpoint that Consul lacks, with an example, in docs/reference/mesh-api.md.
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
  READ(Own, AgentRead, Get, "/v1/agent/self", agent_self, "")                                                          \
  ACT(AgentWrite, Get, "/v1/agent/host", agent_host, "")                                                               \
  READ(Own, Free, Get, "/v1/agent/version", agent_version, "")                                                         \
  READ(Own, Rows, Get, "/v1/agent/members", agent_members, "wan filter")                                               \
  READ(Own, Rows, Get, "/v1/agent/services", agent_services, "filter")                                                 \
  READ(Content, Named, Get, "/v1/agent/service/+id", agent_service, "hash wait")                                       \
  ACT(Named, Get, "/v1/agent/health/service/id/+id", agent_health_by_id, "format")                                     \
  ACT(Named, Get, "/v1/agent/health/service/name/:service", agent_health_by_name, "format")                            \
  READ(Own, Rows, Get, "/v1/agent/checks", agent_checks, "filter")                                                     \
  ACT(Named, Put, "/v1/agent/service/register", agent_service_register, "replace-existing-checks")                     \
  ACT(Named, Put, "/v1/agent/service/deregister/+id", agent_service_deregister, "")                                    \
  ACT(Named, Put, "/v1/agent/service/maintenance/+id", agent_service_maintenance, "enable reason")                     \
  ACT(Named, Put, "/v1/agent/maintenance", agent_maintenance, "enable reason")                                         \
  ACT(Named, Put, "/v1/agent/check/register", agent_check_register, "")                                                \
  ACT(Named, Put, "/v1/agent/check/deregister/+id", agent_check_deregister, "")                                        \
  ACT(Named, Put, "/v1/agent/check/pass/+id", agent_check_pass, "note")                                                \
  ACT(Named, Put, "/v1/agent/check/warn/+id", agent_check_warn, "note")                                                \
  ACT(Named, Put, "/v1/agent/check/fail/+id", agent_check_fail, "note")                                                \
  ACT(Named, Put, "/v1/agent/check/update/+id", agent_check_update, "")                                                \
  ACT(Named, Put, "/v1/catalog/register", catalog_register, "dc")                                                      \
  ACT(Named, Put, "/v1/catalog/deregister", catalog_deregister, "dc")                                                  \
  READ(Own, Free, Get, "/v1/catalog/datacenters", catalog_datacenters, "")                                             \
  READ(Shared, Rows, Get, "/v1/catalog/nodes", catalog_nodes, "node-meta near filter")                                 \
  READ(Shared, Rows, Get, "/v1/catalog/services", catalog_services, "node-meta filter registered")                     \
  READ(Shared, Named, Get, "/v1/discovery-chain/:service", discovery_chain, "")                                        \
  READ(Shared, Rows, Get, "/v1/catalog/service/:service", catalog_service,                                             \
      "tag node-meta near filter merge-central-config")                                                                \
  READ(Shared, Rows, Get, "/v1/catalog/connect/:service", catalog_connect, "tag node-meta near filter")                \
  READ(Shared, Named, Get, "/v1/catalog/gateway-services/:gateway", catalog_gateway_services, "")                      \
  READ(Shared, Rows, Get, "/v1/catalog/node/+node", catalog_node, "filter")                                            \
  READ(Shared, Rows, Get, "/v1/catalog/node-services/+node", catalog_node_services, "filter merge-central-config")     \
  READ(Shared, Rows, Get, "/v1/health/node/+node", health_node, "filter")                                              \
  READ(Shared, Rows, Get, "/v1/health/checks/:service", health_checks, "node-meta near filter")                        \
  READ(Shared, Rows, Get, "/v1/health/service/:service", health_service,                                               \
      "passing tag node-meta near filter merge-central-config sameness-group")                                         \
  READ(Shared, Rows, Get, "/v1/health/connect/:service", health_connect, "passing tag node-meta near filter")          \
  READ(Shared, Rows, Get, "/v1/health/ingress/:service", health_ingress, "passing tag node-meta near filter")          \
  READ(Shared, Rows, Get, "/v1/health/state/:state", health_state, "node-meta near filter")                            \
  ACT(Named, Get, "/v1/kv/*key", kv_get, "recurse keys separator raw index wait stale consistent dc")                  \
  ACT(Named, Put, "/v1/kv/*key", kv_put, "flags cas acquire release dc")                                               \
  ACT(Named, Delete, "/v1/kv/*key", kv_delete, "recurse cas dc")                                                       \
  ACT(Named, Put, "/v1/txn", txn, "stale consistent dc")                                                               \
  ACT(Named, Put, "/v1/session/create", session_create, "dc")                                                          \
  ACT(Named, Put, "/v1/session/destroy/:session", session_destroy, "dc")                                               \
  ACT(Named, Put, "/v1/session/renew/:session", session_renew, "dc")                                                   \
  ACT(Rows, Get, "/v1/session/info/:session", session_info, "index wait stale consistent dc")                          \
  ACT(Rows, Get, "/v1/session/node/+node", session_node, "index wait stale consistent dc")                             \
  ACT(Rows, Get, "/v1/session/list", session_list, "index wait stale consistent dc")                                   \
  READ(Pool, Rows, Get, "/v1/coordinate/nodes", coordinate_nodes, "")                                                  \
  READ(Pool, Rows, Get, "/v1/coordinate/node/+node", coordinate_node, "")                                              \
  ACT(Named, Put, "/v1/coordinate/update", coordinate_update, "dc")                                                    \
  READ(Own, Rows, Get, "/v1/coordinate/datacenters", coordinate_datacenters, "")                                       \
  ACT(Named, Put, "/v1/event/fire/:name", event_fire, "node service tag dc")                                           \
  READ(Pool, Rows, Get, "/v1/event/list", event_list, "name")                                                          \
  ACT(Named, Post, "/v1/query", query_put, "dc")                                                                       \
  READ(Policy, Rows, Get, "/v1/query", query_list, "redact")                                                           \
  READ(Policy, Named, Get, "/v1/query/:id", query_show, "redact")                                                      \
  ACT(Named, Put, "/v1/query/:id", query_put, "dc")                                                                    \
  ACT(Named, Delete, "/v1/query/:id", query_delete, "dc")                                                              \
  READ(Shared, Rows, Get, "/v1/query/:id/execute", query_execute, "near limit connect")                                \
  READ(Policy, Named, Get, "/v1/query/:id/explain", query_explain, "redact")                                           \
  READ(Policy, Rows, Get, "/v1/connect/intentions", intentions_list, "filter")                                         \
  READ(Policy, Named, Get, "/v1/connect/intentions/exact", intention_exact, "source destination")                      \
  READ(Policy, Named, Get, "/v1/connect/intentions/match", intentions_match, "by name")                                \
  READ(Policy, Named, Get, "/v1/connect/intentions/check", intention_check, "source destination")                      \
  ACT(Named, Put, "/v1/connect/intentions/exact", intention_exact_put, "source destination cas")                       \
  ACT(Named, Delete, "/v1/connect/intentions/exact", intention_exact_delete, "source destination cas")                 \
  ACT(Named, Post, "/v1/connect/intentions", intention_create, "")                                                     \
  READ(Policy, Named, Get, "/v1/connect/intentions/:id", intention_by_id, "")                                          \
  ACT(Named, Put, "/v1/connect/intentions/:id", intention_update, "")                                                  \
  ACT(Named, Delete, "/v1/connect/intentions/:id", intention_delete, "")                                               \
  READ(Policy, Free, Get, "/v1/connect/ca/roots", connect_ca_roots, "")                                                \
  READ(Pool, Free, Get, "/v1/agent/connect/ca/roots", connect_ca_roots, "")                                            \
  ACT(Named, Get, "/v1/agent/connect/ca/leaf/:service", connect_ca_leaf, "index wait")                                 \
  ACT(Free, Get, "/v1/spiffe/keys", spiffe_keys, "")                                                                   \
  ACT(Free, Get, "/v1/spiffe/.well-known/openid-configuration", spiffe_discovery, "")                                  \
  READ(Policy, OperatorRead, Get, "/v1/connect/ca/configuration", connect_ca_configuration, "")                        \
  ACT(AclWrite, Put, "/v1/connect/ca/configuration", connect_ca_configuration_put, "dc")                               \
  ACT(Named, Post, "/v1/agent/connect/authorize", connect_authorize, "")                                               \
  ACT(Named, Put, "/v1/mesh/intentions", intention_batch, "destination cas dc")                                        \
  READ(Policy, Rows, Get, "/v1/mesh/intentions/default", intention_default, "")                                        \
  ACT(Named, Put, "/v1/mesh/intentions/default", intention_default_put, "")                                            \
  READ(Policy, Rows, Get, "/v1/mesh/grants", grants_list, "")                                                          \
  ACT(Named, Put, "/v1/mesh/grants", grant_make, "source destination")                                                 \
  ACT(Named, Delete, "/v1/mesh/grants", grant_end, "source destination")                                               \
  READ(Shared, Named, Get, "/v1/mesh/person-warnings", person_warnings, "destination")                                 \
  ACT(PeeringWrite, Post, "/v1/peering/token", peering_token, "")                                                      \
  ACT(PeeringWrite, Post, "/v1/peering/establish", peering_establish, "")                                              \
  READ(Policy, PeeringRead, Get, "/v1/peering/:name", peering_show, "")                                                \
  ACT(PeeringWrite, Put, "/v1/peering/:name", peering_update, "")                                                      \
  ACT(PeeringWrite, Delete, "/v1/peering/:name", peering_delete, "")                                                   \
  READ(Policy, PeeringRead, Get, "/v1/peerings", peering_list, "")                                                     \
  READ(Shared, MeshRead, Get, "/v1/exported-services", exported_services, "")                                          \
  READ(Shared, MeshRead, Get, "/v1/imported-services", imported_services, "")                                          \
  READ(Policy, Rows, Get, "/v1/config/:kind", config_list, "filter nanoseconds")                                       \
  READ(Policy, Named, Get, "/v1/config/:kind/:name", config_show, "nanoseconds")                                       \
  ACT(Named, Put, "/v1/config", config_put, "cas dc")                                                                  \
  ACT(Named, Delete, "/v1/config/:kind/:name", config_delete, "cas dc")                                                \
  ACT(Free, Put, "/v1/acl/bootstrap", acl_bootstrap, "")                                                               \
  READ(Own, Free, Get, "/v1/acl/replication", acl_replication, "")                                                     \
  READ(Policy, AclRead, Get, "/v1/acl/tokens", acl_tokens, "policy role servicename authmethod redact")                \
  ACT(Rows, Get, "/v1/acl/token/self", acl_token_self, "")                                                             \
  READ(Policy, AclRead, Get, "/v1/acl/token/:id", acl_token, "expanded redact")                                        \
  ACT(AclWrite, Put, "/v1/acl/token", acl_token_put, "dc")                                                             \
  ACT(AclWrite, Put, "/v1/acl/token/:id", acl_token_put, "dc cas redact")                                              \
  ACT(AclWrite, Put, "/v1/acl/token/:id/clone", acl_token_clone, "dc")                                                 \
  ACT(AclWrite, Delete, "/v1/acl/token/:id", acl_token_delete, "dc cas")                                               \
  READ(Policy, AclRead, Get, "/v1/acl/policies", acl_policies, "")                                                     \
  READ(Policy, AclRead, Get, "/v1/acl/policy/name/*name", acl_policy_named, "")                                        \
  READ(Policy, AclRead, Get, "/v1/acl/policy/:id", acl_policy, "")                                                     \
  ACT(AclWrite, Put, "/v1/acl/policy", acl_policy_put, "dc")                                                           \
  ACT(AclWrite, Put, "/v1/acl/policy/:id", acl_policy_put, "dc cas")                                                   \
  ACT(AclWrite, Delete, "/v1/acl/policy/:id", acl_policy_delete, "dc cas")                                             \
  READ(Policy, AclRead, Get, "/v1/acl/roles", acl_roles, "policy")                                                     \
  READ(Policy, AclRead, Get, "/v1/acl/role/name/*name", acl_role_named, "")                                            \
  READ(Policy, AclRead, Get, "/v1/acl/role/:id", acl_role, "")                                                         \
  ACT(AclWrite, Put, "/v1/acl/role", acl_role_put, "dc")                                                               \
  ACT(AclWrite, Put, "/v1/acl/role/:id", acl_role_put, "dc cas")                                                       \
  ACT(AclWrite, Delete, "/v1/acl/role/:id", acl_role_delete, "dc cas")                                                 \
  READ(Policy, AclRead, Get, "/v1/acl/auth-methods", acl_auth_methods, "")                                             \
  READ(Policy, AclRead, Get, "/v1/acl/auth-method/:name", acl_auth_method, "redact")                                   \
  ACT(AclWrite, Put, "/v1/acl/auth-method", acl_auth_method_put, "dc")                                                 \
  ACT(AclWrite, Put, "/v1/acl/auth-method/:name", acl_auth_method_put, "dc cas")                                       \
  ACT(AclWrite, Delete, "/v1/acl/auth-method/:name", acl_auth_method_delete, "dc cas")                                 \
  READ(Policy, AclRead, Get, "/v1/acl/binding-rules", acl_binding_rules, "authmethod")                                 \
  READ(Policy, AclRead, Get, "/v1/acl/binding-rule/:id", acl_binding_rule, "")                                         \
  ACT(AclWrite, Put, "/v1/acl/binding-rule", acl_binding_rule_put, "dc")                                               \
  ACT(AclWrite, Put, "/v1/acl/binding-rule/:id", acl_binding_rule_put, "dc cas")                                       \
  ACT(AclWrite, Delete, "/v1/acl/binding-rule/:id", acl_binding_rule_delete, "dc cas")                                 \
  ACT(Free, Post, "/v1/acl/login", acl_login, "dc")                                                                    \
  ACT(Free, Post, "/v1/acl/oidc/auth-url", oidc_auth_url, "dc")                                                        \
  ACT(Free, Post, "/v1/acl/oidc/callback", oidc_callback, "dc")                                                        \
  ACT(Named, Post, "/v1/acl/logout", acl_logout, "dc")                                                                 \
  READ(Own, AclRead, Get, "/v1/acl/templated-policies", acl_templates, "")                                             \
  READ(Own, AclRead, Get, "/v1/acl/templated-policy/name/*name", acl_template, "")                                     \
  ACT(AclRead, Post, "/v1/acl/templated-policy/preview/*name", acl_template_preview, "")                               \
  READ(Policy, OperatorRead, Get, "/v1/mesh/acl", acl_mode, "")                                                        \
  ACT(AclWrite, Put, "/v1/mesh/acl", acl_mode_put, "")                                                                 \
  READ(Policy, AclRead, Get, "/v1/mesh/acl/secrets", acl_secrets, "")                                                  \
  ACT(AclWrite, Put, "/v1/mesh/acl/secrets", acl_secrets_put, "")                                                      \
  READ(Policy, AclRead, Get, "/v1/mesh/people", people_list, "name")                                                   \
  ACT(AclWrite, Put, "/v1/mesh/people/+name", principal_put, "")                                                       \
  ACT(AclWrite, Delete, "/v1/mesh/people/+name", principal_delete, "")                                                 \
  ACT(AclWrite, Put, "/v1/mesh/person-token", person_token_put, "name")                                                \
  ACT(AclWrite, Put, "/v1/mesh/forwarding-hosts/:node", forwarding_host_put, "")                                       \
  ACT(AclWrite, Delete, "/v1/mesh/forwarding-hosts/:node", forwarding_host_delete, "")                                 \
  READ(Policy, OperatorRead, Get, "/v1/mesh/migration", migration_status, "")                                          \
  ACT(AclWrite, Get, "/v1/mesh/migration/rows", migration_rows, "")                                                    \
  ACT(AclWrite, Put, "/v1/mesh/migration/rows", migration_write, "")                                                   \
  ACT(AgentSecrets, Put, "/v1/agent/token/:name", agent_token, "")                                                     \
  ACT(Free, Get, "/v1/status/leader", status_leader, "dc")                                                             \
  ACT(Free, Get, "/v1/status/peers", status_peers, "dc")                                                               \
  ACT(OperatorRead, Get, "/v1/operator/raft/configuration", raft_configuration, "dc")                                  \
  ACT(OperatorWrite, Delete, "/v1/operator/raft/peer", raft_peer_delete, "id address dc")                              \
  ACT(KeyringRead, Get, "/v1/operator/keyring", keyring_list, "local-only relay-factor")                               \
  ACT(KeyringWrite, Post, "/v1/operator/keyring", keyring_install, "relay-factor")                                     \
  ACT(KeyringWrite, Put, "/v1/operator/keyring", keyring_use, "force relay-factor")                                    \
  ACT(KeyringWrite, Delete, "/v1/operator/keyring", keyring_remove, "force relay-factor")                              \
  ACT(OperatorWrite, Post, "/v1/operator/raft/transfer-leader", raft_transfer_leader, "id dc")                         \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/health", autopilot_health, "dc")                                      \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/state", autopilot_state, "dc")                                        \
  ACT(OperatorRead, Get, "/v1/operator/autopilot/configuration", autopilot_configuration, "stale dc")                  \
  ACT(OperatorWrite, Put, "/v1/operator/autopilot/configuration", autopilot_configuration_put, "cas dc")               \
  READ(Policy, OperatorRead, Get, "/v1/operator/replication", replication, "")                                         \
  ACT(OperatorWrite, Put, "/v1/operator/replication", replication_put, "dc")                                           \
  ACT(OperatorWrite, Post, "/v1/operator/reset-time", reset_time, "dc")                                                \
  READ(Shared, OperatorRead, Get, "/v1/operator/usage", operator_usage, "global")                                      \
  ACT(AclWrite, Get, "/v1/snapshot", snapshot_save, "stale raw dc")                                                    \
  ACT(AclWrite, Put, "/v1/snapshot", snapshot_restore, "dc")                                                           \
  ACT(AgentWrite, Put, "/v1/agent/join/:address", agent_join, "wan")                                                   \
  ACT(OperatorWrite, Put, "/v1/agent/force-leave/:node", agent_force_leave, "prune wan")                               \
  ACT(AgentWrite, Put, "/v1/agent/reload", agent_reload, "")                                                           \
  ACT(AgentSecrets, Get, "/v1/agent/monitor", agent_monitor, "loglevel logjson node")                                  \
  ACT(AgentRead, Get, "/v1/agent/metrics", agent_metrics, "format")                                                    \
  ACT(AgentSecrets, Get, "/v1/agent/metrics/stream", agent_metrics_stream, "")                                         \
  ACT(AgentWrite, Put, "/v1/agent/leave", agent_leave, "")                                                             \
  ACT(OperatorWrite, Delete, "/v1/mesh/members/:node", mesh_member_delete, "")                                         \
  ACT(OperatorRead, Get, "/v1/mesh/cluster", mesh_cluster, "stale")                                                    \
  ACT(OperatorRead, Get, "/v1/mesh/certificates", certificates_list, "service node revoked")                           \
  ACT(AclWrite, Delete, "/v1/mesh/certificates/:serial", certificate_revoke, "reason")                                 \
  READ(Content, Rows, Get, "/v1/mesh/gateway-certificates", gateway_certificates, "hash wait")                         \
  ACT(Named, Post, "/v1/mesh/gateway-certificates/:host/renew", gateway_certificate_renew, "")                         \
  ACT(OperatorRead, Get, "/v1/mesh/ca", mesh_ca, "")                                                                   \
  ACT(AclWrite, Post, "/v1/mesh/ca", mesh_ca_rotate, "drill")                                                          \
  ACT(AclWrite, Put, "/v1/mesh/ca", mesh_ca_adopt, "")                                                                 \
  ACT(AclWrite, Post, "/v1/mesh/ca/request", mesh_ca_request, "")                                                      \
  ACT(AclWrite, Delete, "/v1/mesh/ca/:root", mesh_ca_revoke, "force")                                                  \
  ACT(AgentRead, Get, "/v1/mesh/doctor", mesh_doctor, "node")                                                          \
  ACT(AgentRead, Get, "/v1/mesh/connections", mesh_connections, "source destination waiting node")                     \
  ACT(AgentSecrets, Get, "/v1/mesh/tap", mesh_tap,                                                                     \
      "source destination method path status headers limit for node hosts local")                                      \
  ACT(AgentRead, Get, "/v1/mesh/traffic", mesh_traffic, "for node")                                                    \
  ACT(AgentRead, Get, "/v1/mesh/tax", mesh_tax, "service for node")                                                    \
  ACT(Named, Get, "/v1/mesh/drain", mesh_drain_status, "service node")                                                 \
  ACT(Named, Post, "/v1/mesh/drain", mesh_drain, "service node reason force")                                          \
  ACT(Named, Post, "/v1/mesh/undrain", mesh_undrain, "service node force")                                             \
  ACT(Named, Get, "/v1/mesh/protect", mesh_protect, "service step public except since force")                          \
  ACT(Named, Post, "/v1/mesh/protect/verify", mesh_protect_verify, "service node")                                     \
  ACT(Rows, Get, "/v1/mesh/protection", mesh_protection, "")                                                           \
  ACT(Rows, Get, "/v1/mesh/summary", mesh_summary, "only")                                                             \
  ACT(Rows, Get, "/v1/mesh/problems", mesh_problems, "service hash wait")                                              \
  ACT(Rows, Get, "/v1/mesh/silences", silences_list, "")                                                               \
  ACT(Named, Put, "/v1/mesh/silences", silence_put, "problem")                                                         \
  ACT(Named, Delete, "/v1/mesh/silences/:id", silence_delete, "")                                                      \
  READ(Content, Rows, Get, "/v1/mesh/changes", mesh_changes, "hash wait")                                              \
  READ(Policy, Rows, Get, "/v1/mesh/apis", mesh_api_list, "")                                                          \
  READ(Policy, Named, Get, "/v1/mesh/apis/:name", mesh_api_show, "")                                                   \
  ACT(Named, Get, "/v1/mesh/api-usage", mesh_api_usage, "since api provider")                                          \
  ACT(Rows, Get, "/v1/mesh/traffic/history", mesh_traffic_history, "since from to by service source destination")      \
  ACT(Named, Post, "/v1/mesh/preview", mesh_preview, "since")                                                          \
  ACT(OperatorRead, Get, "/v1/mesh/suggest", mesh_suggest, "service since pairs")                                      \
  READ(Policy, Rows, Get, "/v1/mesh/config", mesh_config_list, "")                                                     \
  READ(Policy, Named, Get, "/v1/mesh/config/:kind/:name", mesh_config_yaml, "")                                        \
  ACT(Named, Get, "/v1/mesh/canaries/:service", canary_get, "")                                                        \
  ACT(Named, Post, "/v1/mesh/canaries/:service", canary_control, "action full cas")                                    \
  ACT(Rows, Get, "/v1/mesh/rights", mesh_rights, "check")                                                              \
  ACT(Named, Post, "/v1/mesh/rights/config", mesh_entry_rights, "delete")                                              \
  ACT(Free, Get, "/v1/mesh/oidc/methods", oidc_methods, "")                                                            \
  ACT(Free, Post, "/v1/mesh/oidc/device", oidc_device, "dc")                                                           \
  ACT(Free, Post, "/v1/mesh/oidc/poll", oidc_poll, "dc")                                                               \
  ACT(Free, Get, "/v1/mesh/ui", ui_settings, "")                                                                       \
  ACT(Rows, Post, "/v1/mesh/ui/codes", ui_code_create, "")                                                             \
  ACT(Free, Post, "/v1/mesh/ui/session", ui_session_create, "")                                                        \
  ACT(Free, Delete, "/v1/mesh/ui/session", ui_session_delete, "")                                                      \
  ACT(OperatorRead, Get, "/v1/mesh/flows", mesh_flows, "service since")                                                \
  ACT(Named, Get, "/v1/mesh/rollout", mesh_rollout, "min-level min-index")                                             \
  ACT(OperatorRead, Get, "/v1/mesh/history", history_list, "since service node kind name change limit undoable")       \
  ACT(OperatorRead, Get, "/v1/mesh/history/state", history_state, "at service node kind")                              \
  ACT(OperatorRead, Get, "/v1/mesh/history/diff", history_diff, "from to service node kind")                           \
  ACT(OperatorRead, Post, "/v1/mesh/history/rollback", history_rollback, "change kind name undo reason cas")           \
  ACT(AgentRead, Get, "/v1/mesh/explain", mesh_explain, "source destination method path header node")                  \
  ACT(Named, Get, "/v1/mesh/explain/route", mesh_explain_route, "source destination method path header")               \
  ACT(AgentSecrets, Post, "/v1/mesh/probe", mesh_probe, "source destination method path header node")                  \
  ACT(AgentRead, Get, "/v1/mesh/whoami", mesh_whoami, "uid cgroup")                                                    \
  ACT(Named, Get, "/v1/mesh/run/:service", mesh_run_origin, "cgroup")                                                  \
  ACT(Named, Post, "/v1/mesh/run/:service", mesh_run_record, "cgroup program user")                                    \
  ACT(AclWrite, Put, "/v1/mesh/allowed-services/:node", mesh_allowed_services_put, "")                                 \
  ACT(AclWrite, Post, "/v1/mesh/join-tokens", mesh_join_token_create, "")                                              \
  ACT(AclWrite, Get, "/v1/mesh/join-tokens", mesh_join_token_list, "")                                                 \
  ACT(AclWrite, Delete, "/v1/mesh/join-tokens/:id", mesh_join_token_delete, "")                                        \
  READ(Own, Rows, Get, "/v1/mesh/scrape-targets", scrape_targets, "port")                                              \
  ACT(Free, Get, "/v1/mesh/ready", mesh_ready, "")                                                                     \
  ACT(AgentRead, Get, "/metrics", metrics, "")
