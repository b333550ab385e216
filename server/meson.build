# Alone, for the simulation of calls (tests/sim/calls).
rate_shares_lib = static_library('rate_shares', 'traffic/rate_shares.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: '../base/pch/pch.h', dependencies: [base, model])
rate_shares = declare_dependency(link_with: rate_shares_lib, include_directories: root, dependencies: [base, model])

server_lib = static_library('server',
  'state/agent_levels.cc', 'fsm/apply_acl.cc', 'fsm/apply_catalog.cc', 'fsm/apply_config.cc', 'fsm/apply_grants.cc',
  'fsm/apply_health.cc', 'fsm/apply_intentions.cc', 'fsm/apply_kv.cc', 'fsm/apply_members.cc', 'fsm/apply_names.cc',
  'fsm/apply_queries.cc', 'fsm/apply_sessions.cc', 'fsm/apply_txn.cc', 'rpc/authorize.cc', 'state/history_table.cc', 'kv/kv_limit.cc',
  'kv/kv_reads.cc', 'state/kv_row.cc', 'state/kv_table.cc', 'rpc/leader_calls.cc', 'state/levels.cc', 'state/members.cc', 'rpc/peer.cc',
  'rpc/policy_change.cc', 'consensus/raft_host.cc', 'consensus/raft_host_storage.cc', 'consensus/raft_inbound.cc',
  'consensus/raft_lane.cc', 'consensus/raft_peers.cc', 'consensus/raft_stream.cc', 'state/request_table.cc', 'rpc/retry_window.cc',
  'rpc_service.cc', 'consensus/rpc_transport.cc', 'server.cc', 'rpc/read_service.cc', 'rpc/write_service.cc', 'fsm/apply_imports.cc',
  'clock/cluster_clock.cc', 'kv/session_service.cc', 'state/session_table.cc', 'kv/session_timers.cc', 'consensus/snapshot_transfer.cc',
  'state/state.cc', 'fsm/state_machine.cc', 'state/transaction.cc', 'rpc/validate.cc', 'rpc/watch_hub.cc', 'rpc/watch_snapshot.cc',
  'rpc/topic_router.cc', 'rpc/api_read_service.cc', 'rpc/lookup_index.cc', 'rpc/lookup_service.cc',
  cpp_pch: '../base/pch/pch.h', dependencies: [base, model, net, federation, gossip_driver, raft, storage, rate_shares], kwargs: hot)
server_cold_lib = static_library('server_cold',
  'fsm/apply_revocations.cc', 'ca/certificate_list.cc', 'fsm/apply_init.cc', 'fsm/apply_restore.cc', 'fsm/apply_roots.cc', 'ca/ca.cc',
  'ca/ca_key.cc', 'ca/ca_service.cc', 'bootstrap/create_cluster.cc', 'consensus/disk_speed.cc', 'membership/health_duty.cc',
  'state/peer_history.cc', 'consensus/host_metrics.cc', 'bootstrap/identity.cc', 'auth/identity_service.cc', 'auth/issue.cc',
  'bootstrap/join_cluster.cc', 'auth/keyring_service.cc', 'auth/late_refusals.cc', 'ca/leaf_plan.cc', 'auth/login_keys.cc',
  'auth/login_service.cc', 'membership/membership_duty.cc', 'membership/membership_plan.cc', 'membership/node_health.cc',
  'membership/own_row.cc', 'bootstrap/recover.cc', 'traffic/rollout_service.cc', 'ca/root.cc', 'ca/root_use.cc', 'backup/save_streams.cc',
  'backup/saved_state.cc', 'consensus/scrub.cc', 'bootstrap/server_folder.cc', 'membership/server_status.cc',
  'membership/cluster_service.cc', 'fsm/apply_migration.cc', 'fsm/apply_peering.cc', 'forwarding/forward_service.cc',
  'forwarding/policy_read_service.cc', 'forwarding/policy_rows.cc', 'forwarding/requests.cc', 'auth/gateway_key_service.cc',
  'peering/call_relay.cc', 'peering/export_stream.cc', 'peering/exporter.cc', 'peering/import_scheduler.cc', 'peering/importer.cc',
  'peering/peer_client.cc', 'peering/peer_connection.cc', 'peering/peer_join.cc', 'peering/peer_listener.cc', 'peering/peer_metrics.cc',
  'peering/peering_admin.cc', 'peering/peering_service.cc', 'peering/peering_thread.cc', 'peering/projection.cc',
  'peering/import_expansion.cc', 'peering/import_steps.cc', 'peering/public_rows.cc', 'peering/site.cc', 'peering/site_rows.cc',
  'problems/cluster_problems.cc', 'problems/host_report_table.cc', 'problems/problem_events.cc', 'problems/problem_service.cc',
  'clock/clock_survey.cc', 'fsm/apply_time.cc', 'fsm/apply_reap.cc', 'membership/reap_duty.cc', 'membership/reap_plan.cc',
  'backup/backup_copy.cc', 'backup/backup_file.cc', 'backup/backup_restore.cc', 'bootstrap/first_server.cc', 'backup/offline_state.cc',
  'backup/snapshot_duty.cc', 'backup/snapshot_folder.cc', 'traffic/canary_duty.cc', 'traffic/canary_plan.cc', 'traffic/rate_duty.cc',
  'traffic/traffic_service.cc', 'traffic/traffic_file.cc', 'traffic/traffic_merge.cc', 'traffic/traffic_store.cc',
  'traffic/flow_service.cc', 'traffic/fair_traffic_table.cc', 'traffic/overview_service.cc', 'rpc/relay_service.cc',
  cpp_pch: '../base/pch/pch.h', dependencies: [base, model, net, federation, gossip_driver, raft, storage, rate_shares], kwargs: cold)
server = declare_dependency(link_with: [server_lib, server_cold_lib], include_directories: root, dependencies: [base, model, net, federation, gossip_driver, raft, storage, rate_shares])
