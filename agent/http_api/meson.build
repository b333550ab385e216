agent_http_api_lib = static_library('agent_http_api',
  'access.cc', 'acl.cc', 'agent_health.cc', 'agent_reads.cc', 'agent_writes.cc', 'api.cc', 'audit.cc', 'bodies.cc', 'ca.cc', 'call.cc',
  'catalog_reads.cc', 'catalog_writes.cc', 'catch_up.cc', 'certificates.cc', 'config_entries.cc', 'connect.cc', 'coordinates.cc', 'discovery_chain.cc',
  'events.cc', 'health_reads.cc', 'history.cc', 'host.cc', 'ignored_fields.cc', 'intentions.cc', 'join_tokens.cc', 'keyring.cc', 'kv.cc', 'leaves.cc', 'line_stream.cc',
  'membership.cc', 'mesh.cc', 'metrics.cc', 'parameters.cc', 'queries.cc', 'read_headers.cc', 'reading.cc',
  'routes.cc', 'service_intentions.cc', 'sessions.cc', 'shapes.cc', 'shared_reads.cc', 'snapshot.cc', 'snapshot_archive.cc', 'status.cc',
  'tap.cc', 'target.cc', 'txn.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../../base/pch/pch.h',
  dependencies: [agent, base, gossip, model, net])
agent_http_api = declare_dependency(link_with: agent_http_api_lib, include_directories: root,
  dependencies: [agent, base, gossip, model, net])
