storage_lib = static_library('storage',
  'base_format.cc', 'hard_state.cc', 'log_format.cc', 'log_recovery.cc', 'posix_disk.cc', 'rocks_env.cc', 'rocks_tables.cc',
  'segment_log.cc', 'segment_log_open.cc', 'segment_spare.cc', 'table_format.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, raft, rocksdb, shared_pch])
storage = declare_dependency(link_with: storage_lib, include_directories: root, dependencies: [base, raft, rocksdb])
