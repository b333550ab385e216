unit_raft = executable('unit_raft',
  'configuration_test.cc', 'core_test.cc', 'log_tail_test.cc', 'message_test.cc', 'outbox_test.cc', 'progress_test.cc',
  'quorum_test.cc', 'read_queue_test.cc', 'snapshot_receiver_test.cc', 'state_hashes_test.cc', 'script.cc', 'transcript_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch,
  cpp_args: '-DMESH_TRANSCRIPTS="@0@"'.format(meson.current_source_dir() / 'transcripts'),
  dependencies: [raft, unit_test_dep])
test('unit_raft', unit_raft)
