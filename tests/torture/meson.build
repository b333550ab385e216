judge = executable('judge', 'judge.cc', '../sim/linearize.cc', include_directories: root, implicit_include_directories: false, dependencies: [base])
test('torture_judge', find_program('judge_test.sh'), args: [judge])

test('contract_atomic', requires, args: [needs_tools, '--', files('../contract/atomic_test.py'), meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, judge], suite: 'e2e', timeout: 120)

# One round of each kind on one cluster; scripts/torture runs more.
test('torture', requires, args: [needs_hosts, '--', files('torture.py'), meson.project_build_root(), '--what', 'all', '--rounds', '7', '--untimed'],
  depends: programs + [judge], suite: ['e2e', 'full'], timeout: 240)
