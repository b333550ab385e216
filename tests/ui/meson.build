if not ui_enabled
  foreach name : ['lint_ui', 'ui_journeys']
    test(name, requires, args: [needs_ui, '--'])
  endforeach
  subdir_done()
endif
test('lint_ui', requires, args: ['npm', '--', ui_build.full_path(), 'check', meson.current_build_dir()], suite: 'lint', timeout: 600, priority: 2)
test('ui_reproducible', find_program('reproducible.sh'), args: [ui_build.full_path(), ui_bundle[0]],
  suite: ['lint', 'full'], timeout: 300)
foreach group : ['journeys', 'views', 'editing', 'incident', 'protection', 'accessibility']
  test('ui_' + group, requires, args: [needs_bpf, '[browser]', 'pip', 'npm', '--', files('ui_test.py'), build_root, group],
    depends: programs, suite: group == 'journeys' ? 'e2e' : ['e2e', 'full'], timeout: 600)
endforeach
test('ui_sso', requires, args: [needs_bpf, '[browser]', 'pip', 'npm', '--', files('sso_test.py'), build_root],
  depends: programs, suite: ['e2e', 'full'], timeout: 300)
test('ui_apis', requires,
  args: [needs_bpf, '[browser]', 'pip', '[http]', 'npm', '--', files('apis_test.py'), build_root],
  depends: programs, suite: ['e2e', 'full'], timeout: 600)
test('ui_measurements', requires,
  args: [needs_bpf, '[browser]', 'pip', '[programs]', 'npm', '--', files('measurements_test.py'), build_root],
  depends: programs, suite: ['e2e', 'full'], timeout: 900)
test('ui_demo', requires, args: [needs_bpf, '[browser]', 'pip', '[demo]', '--', files('demo_journeys_test.py'), build_root],
  depends: programs, suite: ['e2e', 'full'], is_parallel: false, timeout: 600)
