unit_proxy = executable('unit_proxy',
  'attack_test.cc', 'authorization_test.cc', 'budgets_test.cc', 'caller_header_test.cc', 'candidates_test.cc', 'explain_test.cc', 'hand_over_test.cc', 'http_test.cc',
  'http_trace_test.cc', 'ingress_test.cc', 'local_test.cc', 'mesh_tax_test.cc', 'peer_test.cc', 'preface_test.cc', 'process_rules_test.cc',
  'program_dial_test.cc', 'cluster_rates_test.cc', 'http_hedge_test.cc', 'relay_test.cc', 'remote_test.cc', 'request_rates_test.cc',
  'rounds_test.cc', 'routes_test.cc', 'semantics_test.cc', 'trace_context_test.cc', 'upstream_test.cc', 'flow_tally_test.cc', 'tokens_test.cc',
  'forwarded_test.cc', 'going_away_test.cc', 'request_terms_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../../../base/pch/pch.h', dependencies: [agent_proxy, nettle, dependency('hogweed'), unit_test_dep])
test('unit_proxy', unit_proxy)
