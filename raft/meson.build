raft_lib = static_library('raft',
  'compaction.cc', 'configuration.cc', 'core.cc', 'describe.cc', 'election.cc', 'follower.cc', 'invariants.cc',
  'log_tail.cc', 'lost_entries.cc', 'membership.cc', 'message.cc', 'node.cc', 'options.cc', 'outbox.cc', 'progress.cc', 'reads.cc',
  'replication.cc', 'snapshot_receive.cc', 'snapshot_receiver.cc', 'snapshot_send.cc', 'state.cc', 'storage.cc', 'types.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, shared_pch])
raft = declare_dependency(link_with: raft_lib, include_directories: root, dependencies: [base])
