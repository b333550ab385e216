unit_proxy = executable('unit_proxy',
  'attack_test.cc', 'http/authorization_test.cc', 'limits/budgets_test.cc', 'transport/caller_header_test.cc', 'balancing/candidates_test.cc', 'explain_test.cc', 'hand_over_test.cc', 'http/http_test.cc',
  'http/http_trace_test.cc', 'listeners/ingress_test.cc', 'listeners/local_test.cc', 'telemetry/mesh_tax_test.cc', 'transport/peer_test.cc', 'transport/preface_test.cc', 'snapshot/process_rules_test.cc',
  'transport/program_dial_test.cc', 'limits/cluster_rates_test.cc', 'http/call/http_hedge_test.cc', 'tcp/relay_test.cc', 'listeners/remote_test.cc', 'transport/tcp_pool_test.cc', 'limits/request_rates_test.cc',
  'listeners/rounds_test.cc', 'http/routes_test.cc', 'http/semantics_test.cc', 'http/single_use_test.cc', 'telemetry/trace_context_test.cc', 'listeners/upstream_test.cc', 'telemetry/call_tally_test.cc', 'telemetry/call_watch_test.cc', 'telemetry/response_history_test.cc', 'telemetry/flow_tally_test.cc', 'auth/tokens_test.cc',
  'balancing/frontends_test.cc', 'balancing/unproven_test.cc', 'listeners/waiting_test.cc',
  'http/cache_control_test.cc', 'login/flow_test.cc', 'login/token_ledger_test.cc',
  'limits/client_rates_test.cc', 'limits/ingress_client_test.cc', 'transport/proxy_header_test.cc',
  'http/forwarded_test.cc', 'http/grpc_status_test.cc', 'tcp/going_away_test.cc', 'http/request_terms_test.cc', 'auth/admission_test.cc', 'auth/client_ip_test.cc', 'balancing/selector_test.cc',
  'balancing/service_loader_test.cc', 'snapshot/remote_site_test.cc', 'snapshot/local_references_test.cc', 'explain_agreement_test.cc', 'http/filter_trailers_test.cc', 'http/filter_waits_test.cc', 'http/contract_filter_test.cc', 'http/route_filters_test.cc', 'limits/inbound_limits_test.cc', 'listeners/direct_test.cc', 'transport/listener_guard_test.cc',
  'balancing/retry_policy_test.cc', 'http/call/call_record_test.cc', 'http/call/call_timeouts_test.cc', 'http/call/response_writer_test.cc', 'http/call/retained_body_test.cc',
  'udp/udp_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent_proxy, mbedtls, nettle, dependency('hogweed'), unit_test_dep])
test('unit_proxy', unit_proxy, timeout: 120)
