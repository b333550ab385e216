unit_storage = executable('unit_storage',
  'log_model.cc',
  'rocks_tables_test.cc',
  'segment_log_crash_test.cc',
  'segment_log_damage_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch,
  dependencies: [storage, sim_disk, sim_parts, unit_test_dep])
test('unit_storage', unit_storage, timeout: 120)
