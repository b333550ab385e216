# One executable per folder under test, so that a change in one layer links little.
test_main = static_library('test_main', 'main.cc', dependencies: doctest)
# Tests are not optimised, nor do they guard their own stack: what they test does, and compiling them takes longer than running them.
unit_test_dep = declare_dependency(link_whole: test_main, compile_args: ['-O0'] + cpp.get_supported_arguments('--param=asan-stack=0',
  '--param=asan-instrumentation-with-call-threshold=0'), dependencies: [doctest, unit_test_pch])

unit_base = executable('unit_base',
  'base/os/file_test.cc',
  'base/text/filter_test.cc',
  'base/text/regex_scope_test.cc',
  'base/text/hcl_test.cc',
  'base/text/interpolate_test.cc',
  'base/text/json_test.cc',
  'base/telemetry/log_test.cc',
  'base/telemetry/log_writer_test.cc',
  'base/mailbox_test.cc',
  'base/schema/message_test.cc',
  'base/schema/message_text_test.cc',
  'base/telemetry/metrics_test.cc',
  'base/monitor_test.cc',
  'base/near_miss_test.cc',
  'base/schema/new_field_test.cc',
  'base/persistent_map_test.cc',
  'base/recycling_test.cc',
  'base/text/message_decoder_test.cc',
  'base/result_test.cc',
  'base/rng_test.cc',
  'base/text/text_forms_test.cc',
  'base/text/time_text_test.cc',
  'base/token_bucket_test.cc',
  'base/text/yaml_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, unit_test_dep])
test('unit_base', unit_base)

unit_sim = executable('unit_sim',
  'sim/calls_test.cc', 'sim/linearize_test.cc', 'sim/parts_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_parts, sim_calls, unit_test_dep])
test('unit_sim', unit_sim, timeout: 120)
subdir('agent/dns')
subdir('agent/http_api')
subdir('agent/proxy')


unit_net = executable('unit_net',
  'net/address_test.cc', 'net/host/cgroup_tree_test.cc', 'net/host/sender_records_test.cc', 'net/http1/conformance_http1_test.cc', 'net/http2/conformance_http2_test.cc', 'net/ip_network_test.cc', 'net/http/http1_client_test.cc', 'net/http1/http1_parser_test.cc', 'net/http/http1_server_test.cc',
  'net/http1/header_list_test.cc', 'net/http/gzip_streams_test.cc',
  'net/socket/connect_test.cc', 'net/http2/flow_control_test.cc', 'net/http2/liveness_test.cc', 'net/http2/response_check_test.cc', 'net/http/pool_sharing_test.cc', 'net/http/pool_spread_test.cc', 'net/http/pool_dial_test.cc', 'net/http2/http2_session_test.cc', 'net/http/http_stream_test.cc', 'net/http/early_response_test.cc', 'net/http/pool_age_test.cc', 'net/http/pool_parking_test.cc',
  'net/loop/loop_test.cc', 'net/host/resolv_conf_test.cc', 'net/rpc/rpc_grpc_test.cc', 'net/rpc/rpc_http2_test.cc', 'net/rpc/rpc_redial_test.cc', 'net/rpc/rpc_test.cc', 'net/rpc/rpc_tls_test.cc',
  'net/http2/drain_state_test.cc', 'net/http2/flood_limit_test.cc', 'net/http2/heartbeats_test.cc', 'net/http2/held_pings_test.cc', 'net/http2/idle_state_test.cc',
  'net/http2/input_windows_test.cc', 'net/http2/keepalive_test.cc', 'net/http2/peer_settings_test.cc', 'net/http2/sent_probes_test.cc', 'net/http2/write_pacer_test.cc',
  'net/oidc_test.cc',
  'net/loop/callback_scope_test.cc', 'net/loop/loop_owner_test.cc', 'net/loop/loop_call_test.cc', 'net/loop/send_batch_test.cc', 'net/loop/sweep_test.cc', 'net/loop/work_queue_test.cc', 'net/host/port_owner_test.cc', 'net/host/socket_owner_test.cc', 'net/host/sock_diag_test.cc', 'net/socket/stream_share_test.cc', 'net/socket/stream_test.cc', 'net/socket/tcp_limits_test.cc', 'net/socket/udp_test.cc', 'net/url_test.cc',
  'net/http2/fast_path_test.cc', 'net/rpc/rpc_bridge_test.cc',
  'net/http/keep_alive_policy_test.cc', 'net/http/pool_keep_alive_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [net, unit_test_dep])
test('unit_net', unit_net)

unit_net_tls = executable('unit_net_tls',
  'net/crypto/crypto_test.cc', 'net/crypto/p256_test.cc', 'net/tls/certificate_test.cc', 'net/tls/client_hello_test.cc', 'net/tls/handshake_overload_test.cc', 'net/tls/handshake_schedule_test.cc', 'net/tls/handshake_test.cc', 'net/tls/openssl_test.cc', 'net/tls/outside_test.cc', 'net/tls/tickets_test.cc',
  'net/tls/record_test.cc', 'net/tls/tls_stream_test.cc', 'net/tls/version_test.cc', 'net/resource_limits_test.cc',
  cpp_args: '-DMBEDTLS_ALLOW_PRIVATE_ACCESS',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [net, mbedtls, unit_test_dep])
test('unit_net_tls', unit_net_tls, timeout: 120)
test('tls_go', requires, args: ['tool:go', '--', files('net/tls/go_test.sh'), unit_net_tls], suite: 'full', timeout: 300)

if run_command(preprocess, '-includegnutls/gnutls.h', '-includeopenssl/ssl.h', check: false).returncode() == 0
  other_tls = [cpp.find_library('gnutls'), cpp.find_library('ssl'), cpp.find_library('crypto')]
  unit_tls_interop = executable('unit_tls_interop', 'net/tls/interop_test.cc',
    include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [net, unit_test_dep, other_tls])
  test('unit_tls_interop', unit_tls_interop)
else
  test('unit_tls_interop', requires, args: ['lacks:the GnuTLS and OpenSSL libraries', '--'])
endif

unit_model = executable('unit_model',
  'model/policy/authorize_test.cc', 'model/policy/authorize_person_test.cc',
  'model/peering/peer_policy_test.cc',
  'model/peering/qualified_name_test.cc',
  'model/config/config_test.cc',
  'model/policy/ext_authz_test.cc', 'model/policy/person_exposure_test.cc',
  'model/routing/entry_json_test.cc',
  'model/routing/gateway_test.cc',
  'model/acl/entry_claims_test.cc', 'model/acl/ownership_test.cc',
  'model/routing/filters/cors_test.cc',
  'model/routing/header_changes_test.cc',
  'model/cluster/gossip_keys_test.cc',
  'model/routing/http_match_test.cc',
  'model/routing/path_readings_test.cc',
  'model/config/join_source_test.cc',
  'model/identity/join_ticket_test.cc',
  'model/policy/browser_login_test.cc',
  'model/policy/shared_refresh_test.cc', 'model/policy/verified_claims_test.cc',
  'model/json_schema/schema_test.cc',
  'model/policy/jwt_test.cc',
  'model/acl/login_test.cc',
  'model/config/consul_config_test.cc',
  'model/config/input_test.cc',
  'model/acl/readers_test.cc',
  'model/acl/rights_test.cc',
  'model/rpc/command_test.cc',
  'model/rpc/error_causes_test.cc',
  'model/catalog/rows_test.cc',
  'model/catalog/row_size_test.cc',
  'model/routing/chain_checker_test.cc',
  'model/routing/route_chain_test.cc',
  'model/service/instance_name_test.cc',
  'model/service/service_test.cc',
  'model/catalog/snapshot_file_test.cc',
  'model/identity/spiffe_test.cc',
  'model/catalog/catalog_test.cc',
  'model/service/drain_test.cc',
  'model/telemetry/call_result_test.cc',
  'model/telemetry/flow_test.cc',
  'model/telemetry/tax_test.cc',
  'model/problems/problem_list_test.cc',
  'model/problems/problem_names_test.cc',
  'model/telemetry/traffic_test.cc',
  'model/telemetry/traffic_history_test.cc',
  'model/openapi/contract_test.cc',
  'model/openapi/import_test.cc',
  'model/plan/config_entries_test.cc',
  'model/plan/entry_yaml_test.cc',
  'model/plan/intention_file_test.cc',
  'model/plan/record_previews_test.cc', 'model/plan/previewed_people_test.cc',
  'model/telemetry/path_template_test.cc',
  'model/telemetry/flow_verdict_test.cc',
  'model/telemetry/traffic_report_reader_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [model, cli, unit_test_dep])
test('unit_model', unit_model, timeout: 120)

subdir('gossip')
subdir('raft')
subdir('storage')

# The wire codec against libprotobuf, which no product code uses; an executable of its own, as its headers are heavy.
protobuf = dependency('protobuf', include_type: 'system', required: false)
if protobuf.found()
  unit_protobuf = executable('unit_protobuf', 'protobuf/protobuf_test.cc',
    include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [model, protobuf, unit_test_dep])
  test('unit_protobuf', unit_protobuf)
else
  test('unit_protobuf', requires, args: ['lacks:libprotobuf', '--'])
endif

unit_server = executable('unit_server',
  'server/auth/provider_secrets_test.cc',
  'server/auth/oidc_service_test.cc',
  'server/auth/bound_join_test.cc',
  'server/acme/client_test.cc',
  'server/auth/gateway_key_service_test.cc', 'server/auth/token_secret_service_test.cc', 'server/fsm/token_secrets_test.cc',
  'server/rpc/authorize_test.cc', 'server/fsm/config_entries_test.cc', 'server/ca/ca_key_test.cc', 'server/ca/ca_service_test.cc', 'server/traffic/canary_duty_test.cc', 'server/traffic/canary_plan_test.cc', 'server/bootstrap/create_cluster_test.cc', 'server/auth/identity_service_test.cc',
  'server/consensus/disk_speed_test.cc', 'server/bootstrap/join_cluster_test.cc', 'server/auth/keyring_service_test.cc', 'server/kv/kv_limit_test.cc', 'server/kv/kv_reads_test.cc',
  'server/rpc/forwarding_test.cc',
  'server/traffic/rollout_service_test.cc',
  'server/fsm/entry_level_test.cc',
  'server/fsm/intention_batch_test.cc',
  'server/fsm/kv_tombstones_test.cc',
  'server/fsm/silences_test.cc',
  'server/fsm/long_keys_test.cc',
  'server/fsm/new_entry_field_test.cc',
  'server/state/releases_test.cc',
  'server/state/indexes_test.cc',
  'server/state/lookups_test.cc',
  'server/membership/expired_servers_test.cc',
  'server/clock/clock_survey_test.cc', 'server/fsm/time_reset_test.cc',
  'server/fsm/peerings_test.cc',
  'server/auth/late_refusals_test.cc', 'server/ca/leaf_plan_test.cc', 'server/state/levels_test.cc', 'server/fsm/security_rules_test.cc', 'server/fsm/member_services_test.cc', 'server/fsm/people_test.cc', 'server/ca/person_service_test.cc', 'server/fsm/instance_addresses_test.cc', 'server/state/members_test.cc', 'server/membership/membership_plan_test.cc',
  'server/problems/walk_test.cc',
  'server/problems/clues_test.cc', 'server/problems/detector_test.cc', 'server/problems/pooled_connections_test.cc',
  'server/problems/denial_advice_test.cc', 'server/problems/join_token_problems_test.cc', 'server/problems/check_watch_test.cc',
  'server/problems/problem_visibility_test.cc',
  'server/problems/problem_inputs_test.cc', 'server/problems/host_report_table_test.cc', 'server/traffic/report_filter_test.cc', 'server/rpc/write_budgets_test.cc',
  'server/membership/node_health_test.cc', 'server/rpc/peer_test.cc', 'server/problems/problem_finder_test.cc', 'server/rpc/policy_change_test.cc', 'server/consensus/raft_host_test.cc', 'server/traffic/rate_shares_test.cc', 'server/consensus/raft_lane_test.cc', 'server/fsm/restore_test.cc', 'server/ca/roots_test.cc',
  'server/backup/backup_test.cc', 'server/membership/reap_plan_test.cc',
  'server/usage/quota_test.cc',
  'server/traffic/traffic_intake_test.cc',
  'server/backup/save_streams_test.cc', 'server/server_test.cc', 'server/kv/session_service_test.cc', 'server/fsm/sessions_test.cc', 'server/backup/snapshot_folder_test.cc', 'server/consensus/snapshot_transfer_test.cc',
  'server/fsm/state_machine_test.cc', 'server/rpc/watch_hub_test.cc', 'server/rpc/topic_router_test.cc', 'server/traffic/flow_service_test.cc', 'server/traffic/flow_record_test.cc', 'server/traffic/flow_ledger_test.cc', 'server/traffic/direct_join_test.cc', 'server/traffic/fair_traffic_table_test.cc', 'server/traffic/traffic_store_test.cc', 'server/fsm/acl_test.cc', 'server/fsm/history_test.cc', 'server/fsm/txn_test.cc', 'server/fsm/owners_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [server, agent_proxy, unit_test_dep])
test('unit_server', unit_server, timeout: 240, priority: 1)

unit_cluster = executable('unit_cluster',
  'server/cluster_faults_test.cc', 'server/cluster_membership_test.cc', 'server/cluster_test.cc', 'server/rpc_service_test.cc', 'server/bootstrap/recover_test.cc',
  'server/frontend/frontend_test.cc', 'server/lagging_leader_test.cc',
  'server/peering/import_export_test.cc', 'server/peering/peering_admin_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [server, sim_site, unit_test_dep])
test('unit_cluster', unit_cluster, timeout: 120, priority: 1)

unit_agent = executable('unit_agent',
  'agent/agent_test.cc',
  'agent/callers/rule_finder_test.cc', 'agent/callers/caller_watch_test.cc',
  'agent/library/library_test.cc',
  'agent/state/catalog_cache_test.cc',
  'agent/state/catalog_files_test.cc',
  'agent/state/policy_log_test.cc',
  'agent/checks/external_test.cc',
  'agent/checks/grpc_run_test.cc',
  'agent/checks/http_run_test.cc',
  'agent/checks/listener_run_test.cc',
  'agent/checks/runner_test.cc',
  'agent/checks/status_test.cc',
  'agent/checks/target_test.cc',
  'agent/checks/tcp_run_test.cc',
  'agent/identity/certificate_keeper_test.cc',
  'agent/identity/person_certificates_test.cc',
  'agent/identity/join_network_test.cc',
  'agent/identity/host_binding_test.cc',
  'agent/identity/join_test.cc',
  'agent/identity/node_files_test.cc',
  'agent/identity/renewal_test.cc',
  'agent/drain/ledger_test.cc',
  'agent/state/local_sidecars_test.cc',
  'agent/state/local_state_test.cc',
  'agent/claims/claims_test.cc',
  'agent/claims/fields_test.cc',
  'agent/claims/process_names_test.cc',
  'agent/claims/ranges_and_sockets_test.cc',
  'agent/containers/containers_test.cc',
  'agent/proxy_config/outside_names_test.cc',
  'agent/rpc/server_channel_test.cc',
  'agent/rpc/server_client_test.cc',
  'agent/rpc/status_poll_test.cc',
  'agent/state/local_settings_test.cc',
  'agent/state/local_store_test.cc',
  'agent/proxy_config/api_contracts_test.cc',
  'agent/proxy_config/chain_feed_test.cc',
  'agent/proxy_config/incremental_feed_test.cc',
  'agent/proxy_config/proxy_feed_test.cc', 'agent/proxy_config/unproven_feed_test.cc',
  'agent/state/required_topics_test.cc',
  'agent/proxy_config/publish_schedule_test.cc',
  'agent/proxy_config/snapshot_builder_test.cc',
  'agent/capture/port_ranges_test.cc',
  'agent/capture/registered_test.cc',
  'agent/capture/protected_exposure_test.cc', 'agent/reports/direct_record_test.cc',
  'agent/capture/refusing_test.cc',
  'agent/state/catalog_link_test.cc',
  'agent/state/replica_test.cc',
  'agent/state/used_topics_test.cc',
  'agent/reports/span_delivery_test.cc',
  'agent/proxy_config/tls_files_test.cc',
  'agent/proxy_config/token_keys_test.cc',
  'agent/reports/trace_exporter_test.cc',
  'agent/state/sync_budget_test.cc',
  'agent/state/sync_test.cc',
  'agent/reports/flow_history_test.cc',
  'agent/reports/host_reports_test.cc',
  'agent/resources/kernel_files_test.cc',
  'agent/resources/sampler_test.cc',
  'agent/resources/shift_detector_test.cc',
  'agent/reports/rollout_reports_test.cc',
  'agent/reports/harm_checks_test.cc',
  'agent/reports/traffic_reports_test.cc',
  'agent/xds_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent, unit_test_dep])
test('unit_agent', unit_agent, timeout: 120)

unit_doctor = executable('unit_doctor', 'agent/doctor/findings_test.cc', 'agent/doctor/traffic_test.cc',
  'agent/doctor/conntrack_test.cc', 'agent/doctor/peering_test.cc', 'agent/doctor/gateway_certificates_test.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent, unit_test_dep])
test('unit_doctor', unit_doctor)

unit_agent_server = executable('unit_agent_server', 'agent/with_server_test.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent, server, unit_test_dep])
test('unit_agent_server', unit_agent_server)

unit_cli = executable('unit_cli', 'cli/adopt/adopt_test.cc', 'cli/adopt/capture_test.cc', 'cli/cli_test.cc', 'cli/terminal_test.cc', 'cli/resolver/resolver_test.cc',
  'cli/api/document_reader_test.cc',
  'cli/finding_commands_test.cc',
  'cli/forward_test.cc',
  'cli/kubernetes_preview_test.cc', 'cli/protect_text_test.cc',
  'cli/spellings_test.cc', 'cli/status_report_test.cc', 'cli/measurement_text_test.cc', 'cli/drain_report_test.cc', 'cli/migration_plan_test.cc', 'cli/nomad/nomad_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [cli, unit_test_dep])
test('unit_cli', unit_cli)

unit_daemon = executable('unit_daemon',
  'agent/membership/member_search_test.cc',
  'agent/membership/member_test.cc',
  'agent/callers/caller_proof_test.cc',
  'daemon/replace/main_socket_trust_test.cc',
  'daemon/process/crash_log_test.cc',
  'daemon/steer/nft_outsiders_test.cc',
  'daemon/steer/run_rules_test.cc',
  'daemon/process/cpu_limit_test.cc', 'daemon/process/startup_pages_test.cc', 'daemon/process/memory_limit_test.cc',
  'daemon/process/burst_memory_test.cc', 'daemon/steer/capture_list_test.cc', 'daemon/process/descriptors_test.cc', 'daemon/steer/client/egress_log_test.cc', 'agent/membership/gossip_part_test.cc', 'agent/membership/gossip_peers_test.cc', 'daemon/process/parcel_test.cc', 'daemon/process/line_log_test.cc', 'daemon/steer/steer_checks_test.cc', 'daemon/steer/client/steer_client_test.cc', 'daemon/steer/steer_protocol_test.cc', 'daemon/steer/client/steering_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [daemon, steer, steering, unit_test_dep])
test('unit_daemon', unit_daemon)

unit_kubernetes = executable('unit_kubernetes',
  'daemon/kubernetes/api_client_test.cc',
  'daemon/kubernetes/cni_messages_test.cc',
  'daemon/kubernetes/plan_test.cc',
  'daemon/kubernetes/reflector_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [kubernetes_core, unit_test_dep])
test('unit_kubernetes', unit_kubernetes)

unit_federation = executable('unit_federation', 'federation/link_rules_test.cc', 'federation/mesh_gateway_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [federation, unit_test_dep])
test('unit_federation', unit_federation)
