unit_http_api = executable('unit_http_api',
  'security_fields_test.cc',
  'access_test.cc', 'api_fixture.cc', 'blocking_test.cc', 'v1/config_entries_test.cc', 'contract_test.cc', 'metric_visibility_test.cc',
  'partial_test.cc', 'pool_test.cc', 'reads_test.cc', 'routes_test.cc', 'v1/sessions_test.cc', 'v1/snapshot_test.cc', 'v1/tap_test.cc',
  'sites_test.cc', 'mesh/fresh_view_test.cc', 'mesh/people_test.cc',
  'static_files_test.cc', 'v1/traffic_test.cc', 'mesh/relay_stream_test.cc', 'mesh/silences_test.cc', 'mesh/ui_sessions_test.cc', 'writes_test.cc', 'nomad_rejections_test.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch,
  cpp_args: ['-DMESH_SOURCE_ROOT="@0@"'.format(meson.project_source_root())],
  dependencies: [agent_http_api, unit_test_dep])
test('unit_http_api', unit_http_api)

unit_protect = executable('unit_protect', 'protect/planner_test.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent_http_api, server, unit_test_dep])
test('unit_protect', unit_protect)
