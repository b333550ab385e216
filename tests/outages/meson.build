replay_problems = executable('replay_problems', 'replay_problems.cc', include_directories: root, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [server, shared_pch])
