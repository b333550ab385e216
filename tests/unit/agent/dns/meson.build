unit_dns = executable('unit_dns',
  'answer_test.cc', 'catalog_zone_test.cc', 'dns_text.cc', 'message_test.cc', 'reply_cache_test.cc', 'server_test.cc',
  'peer_names_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch,
  cpp_args: ['-DDNS_TEST_DATA="@0@"'.format(meson.current_source_dir())],
  dependencies: [agent_dns, unit_test_dep])
test('unit_dns', unit_dns)
