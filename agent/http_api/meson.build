agent_http_api_lib = static_library('agent_http_api',
  'access.cc', 'v1/agent_health.cc', 'v1/agent_reads.cc', 'v1/agent_writes.cc', 'api.cc', 'audit.cc', 'v1/bodies.cc', 'call.cc',
  'v1/catalog_reads.cc', 'v1/catalog_writes.cc', 'catch_up.cc', 'v1/connect.cc', 'v1/health_reads.cc', 'ignored_fields.cc', 'v1/kv.cc',
  'line_stream.cc', 'parameters.cc', 'v1/queries.cc', 'read_headers.cc', 'reading.cc', 'routes.cc', 'v1/sessions.cc', 'v1/shapes.cc',
  'shared_reads.cc', 'v1/status.cc', 'target.cc', 'v1/txn.cc', 'sites.cc', 'mesh/parts.cc', 'mesh/ui_sessions.cc',
  'remote/sibling_responses.cc', 'remote/siblings.cc', 'remote/read_forwarder.cc', 'remote/read_server.cc', 'kv_renderer.cc',
  'render_queue.cc', 'responder.cc',
  cpp_pch: '../../base/pch/pch.h', dependencies: [agent, base, gossip, model, net], kwargs: hot)
agent_http_api_cold_lib = static_library('agent_http_api_cold',
  'mesh/canaries.cc',
  'v1/acl.cc', 'v1/ca.cc', 'v1/certificates.cc', 'v1/config_entries.cc', 'v1/coordinates.cc', 'v1/discovery_chain.cc', 'v1/events.cc',
  'v1/history.cc', 'v1/host.cc', 'v1/intentions.cc', 'v1/join_tokens.cc', 'v1/keyring.cc', 'v1/leaves.cc', 'v1/membership.cc',
  'v1/mesh.cc', 'v1/metrics.cc', 'v1/service_intentions.cc', 'v1/snapshot.cc', 'v1/snapshot_archive.cc', 'v1/tap.cc', 'static_files.cc',
  'v1/traffic.cc', 'v1/peering_reads.cc', 'v1/peering_status.cc', 'v1/peering_writes.cc', 'v1/migration.cc', 'mesh/config_yaml.cc',
  'mesh/overview.cc', 'mesh/policy_preview.cc', 'mesh/preview.cc', 'mesh/relay.cc', 'mesh/relay_target.cc', 'mesh/rights.cc',
  'mesh/problems.cc', 'mesh/service_tap.cc', 'mesh/ui.cc',
  cpp_pch: '../../base/pch/pch.h', dependencies: [agent, base, gossip, model, net], kwargs: cold)
agent_http_api = declare_dependency(link_with: [agent_http_api_lib, agent_http_api_cold_lib], include_directories: root,
  dependencies: [agent, base, gossip, model, net])
