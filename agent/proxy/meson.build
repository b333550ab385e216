agent_proxy_lib = static_library('agent_proxy',
  'balancing/attempts.cc', 'auth/authorization.cc', 'limits/budgets.cc', 'auth/caller.cc', 'tcp/caller_header.cc', 'telemetry/canary_tally.cc', 'balancing/candidates.cc', 'connection.cc', 'container_listeners.cc', 'explain.cc',
  'handed_connection.cc', 'tcp/host_dial.cc', 'http/bound_login.cc', 'http/call_feedback.cc', 'http/http_call.cc', 'http/http_calls.cc', 'http/http_pools.cc', 'http/http_trace.cc', 'tcp/inbound.cc', 'tcp/ingress.cc',
  'http/client_address.cc',
  'telemetry/mesh_tax.cc', 'telemetry/metrics.cc', 'http/mirrors.cc', 'telemetry/otlp.cc', 'tcp/outbound.cc', 'balancing/outliers.cc', 'auth/peer.cc', 'tcp/preface.cc', 'auth/process_rules.cc', 'tcp/program_dial.cc',
  'auth/admission.cc', 'balancing/selector.cc', 'http/arrival_stages.cc', 'http/attempt_stages.cc', 'worker_context.cc',
  'probe/application_check.cc', 'probe/path_probe.cc', 'probe/responder.cc', 'telemetry/recent_failures.cc',
  'proxy.cc', 'limits/refusals.cc', 'tcp/relay.cc', 'tcp/remote_dial.cc', 'tcp/tcp_pool.cc', 'limits/request_rates.cc', 'retire.cc', 'rounds.cc', 'http/route_actions.cc', 'http/slow_answer.cc', 'snapshot.cc', 'balancing/sticky.cc', 'auth/tokens.cc', 'telemetry/taps.cc',
  'telemetry/trace_context.cc', 'worker.cc', 'limits/adaptive_limit.cc', 'limits/cluster_rates.cc', 'http/http_hedge.cc', 'telemetry/flow_tally.cc', 'http/forwarded.cc', 'http/going_away.cc', 'http/request_terms.cc',
  'service_loader.cc', 'remote_site.cc',
  'balancing/instance_route.cc', 'explain_instance.cc', 'external_host.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../../base/pch/pch.h', dependencies: [base, model, net, federation])
agent_proxy = declare_dependency(link_with: agent_proxy_lib, include_directories: root, dependencies: [base, model, net, federation])
