replay_problems = executable('replay_problems', 'replay_problems.cc', include_directories: root, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [server, shared_pch])

test('outages', find_program('score.py'), depends: replay_problems, timeout: 120,
  args: ['--check', meson.project_build_root(), meson.current_source_dir() / 'recordings/known'])
