agent_proxy_lib = static_library('agent_proxy',
  'attempts.cc', 'authorization.cc', 'budgets.cc', 'caller.cc', 'caller_header.cc', 'canary_tally.cc', 'candidates.cc', 'connection.cc', 'explain.cc',
  'handed_connection.cc', 'host_dial.cc', 'http_call.cc', 'http_calls.cc', 'http_pools.cc', 'http_trace.cc', 'inbound.cc', 'ingress.cc',
  'mesh_tax.cc', 'metrics.cc', 'mirrors.cc', 'otlp.cc', 'outbound.cc', 'outliers.cc', 'peer.cc', 'preface.cc', 'process_rules.cc', 'program_dial.cc',
  'probe/application_check.cc', 'probe/path_probe.cc', 'probe/responder.cc', 'recent_failures.cc',
  'proxy.cc', 'refusals.cc', 'relay.cc', 'remote_dial.cc', 'request_rates.cc', 'retire.cc', 'rounds.cc', 'route_actions.cc', 'slow_answer.cc', 'snapshot.cc', 'sticky.cc', 'tokens.cc', 'taps.cc',
  'trace_context.cc', 'worker.cc', 'adaptive_limit.cc', 'cluster_rates.cc', 'http_hedge.cc', 'flow_tally.cc', 'forwarded.cc', 'going_away.cc', 'request_terms.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../../base/pch/pch.h', dependencies: [base, model, net])
agent_proxy = declare_dependency(link_with: agent_proxy_lib, include_directories: root, dependencies: [base, model, net])
