replay_problems = executable('replay_problems', 'replay_problems.cc', include_directories: root, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [server, shared_pch])

recordings = meson.current_source_dir() / 'recordings'
test('outages', find_program('score.py'), depends: replay_problems, timeout: 120,
  args: ['--check', meson.project_build_root(), recordings / 'known', recordings / 'first'])
