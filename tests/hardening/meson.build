# Both are in the suite 'e2e', so that scripts/release-check runs them with the packages' compiler options.
planted_crash = executable('planted_crash', 'planted_crash.cc', include_directories: root, implicit_include_directories: false,
  dependencies: crash_handler)
test('hardening', requires, args: ['has:addr2line', '--', files('hardening_test.py'), planted_crash, get_option('quick') ? 'no-lines' : 'lines'],
  suite: 'e2e')
test('e2e_crash_reports', requires, args: [needs_bpf, 'has:addr2line', '--', files('daemons_test.py'), build_root], depends: programs,
  suite: 'e2e', timeout: 120)
