unit_gossip = executable('unit_gossip',
  'coordinate_test.cc', 'core_test.cc', 'envelope_test.cc', 'message_test.cc', 'pieces_test.cc', 'driver_test.cc', 'user_event_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch,
  dependencies: [gossip_driver, unit_test_dep])
test('unit_gossip', unit_gossip)
