judge = executable('judge', 'judge.cc', '../sim/linearize.cc', include_directories: root, implicit_include_directories: false, dependencies: [base])
test('torture_judge', find_program('judge_test.sh'), args: [judge])

# One round of each kind on one cluster; scripts/torture runs more.
test('torture', find_program('torture.py'), args: [meson.project_build_root(), '--what', 'all', '--rounds', '7', '--untimed'],
  depends: [meshd, meshd_server, meshctl, judge], timeout: 240)
