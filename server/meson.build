# Alone, for the simulation of calls (tests/sim/calls).
rate_shares_lib = static_library('rate_shares', 'rate_shares.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: '../base/pch/pch.h', dependencies: [base, model])
rate_shares = declare_dependency(link_with: rate_shares_lib, include_directories: root, dependencies: [base, model])

server_lib = static_library('server',
  'agent_levels.cc', 'apply_revocations.cc', 'certificate_list.cc',
  'apply_acl.cc', 'apply_catalog.cc', 'apply_config.cc', 'apply_grants.cc', 'apply_health.cc', 'apply_init.cc', 'apply_intentions.cc', 'apply_kv.cc', 'apply_members.cc',
  'apply_names.cc', 'apply_queries.cc', 'apply_restore.cc', 'apply_roots.cc', 'apply_sessions.cc', 'apply_txn.cc', 'authorize.cc', 'ca.cc', 'ca_key.cc', 'ca_service.cc', 'create_cluster.cc', 'disk_speed.cc',
  'health_duty.cc', 'history_table.cc', 'host_metrics.cc', 'identity.cc', 'identity_service.cc', 'issue.cc', 'join_cluster.cc',
  'keyring_service.cc', 'kv_limit.cc', 'kv_reads.cc', 'kv_row.cc', 'kv_table.cc', 'late_refusals.cc', 'leader_calls.cc', 'leaf_plan.cc', 'levels.cc', 'login_keys.cc', 'login_service.cc', 'members.cc',
  'membership_duty.cc', 'membership_plan.cc', 'node_health.cc', 'own_row.cc', 'peer.cc', 'policy_change.cc', 'raft_host.cc',
  'raft_host_storage.cc', 'raft_inbound.cc', 'raft_lane.cc', 'raft_peers.cc', 'raft_stream.cc', 'recover.cc', 'request_table.cc', 'retry_window.cc', 'rollout_service.cc', 'root.cc', 'root_use.cc', 'rpc_service.cc',
  'rpc_transport.cc', 'save_streams.cc', 'saved_state.cc', 'scrub.cc', 'server.cc', 'server_folder.cc', 'server_status.cc',
  'apply_reap.cc', 'reap_duty.cc', 'reap_plan.cc',
  'backup_copy.cc', 'backup_file.cc', 'backup_restore.cc', 'first_server.cc', 'offline_state.cc',
  'session_service.cc', 'session_table.cc', 'session_timers.cc',
  'snapshot_duty.cc', 'snapshot_folder.cc', 'snapshot_transfer.cc', 'state.cc',
  'state_machine.cc', 'transaction.cc', 'validate.cc', 'watch_hub.cc', 'canary_duty.cc', 'canary_plan.cc', 'rate_duty.cc', 'flow_service.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../base/pch/pch.h',
  dependencies: [base, model, net, gossip_driver, raft, storage, rate_shares])
server = declare_dependency(link_with: server_lib, include_directories: root, dependencies: [base, model, net, gossip_driver, raft, storage, rate_shares])
