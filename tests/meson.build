subdir('sim')
subdir('fuzz')
subdir('lint')
if get_option('unit_tests')
  # Debian's doctest-dev is one header, with CMake files only.
  if not cpp.has_header('doctest/doctest.h')
    error('no doctest/doctest.h: install doctest-dev, or set -Dunit_tests=false')
  endif
  doctest = declare_dependency()
  subdir('unit')
endif

# Real programs end to end. The longest ones first: they wait, mostly.
test('e2e_dev', find_program('e2e/dev_test.py'), args: [meshd, meshctl], depends: meshd_server, timeout: 120)

# Needs root: network namespaces, a bpf file system of its own. Without root it fails and says so.
steer_agent = executable('steer_agent', 'e2e/steer_agent.cc', include_directories: root, implicit_include_directories: false,
  dependencies: [base, net, steering])
test('e2e_steer', find_program('e2e/steer_test.py'), args: [meshd_steer, steer_agent], timeout: 120)
test('e2e_capture_kernel', find_program('e2e/capture_kernel_test.py'), args: [meshd_steer, steer_agent], timeout: 120)
test('e2e_capture', find_program('e2e/capture_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_capture_nftables', find_program('e2e/capture_test.py'), args: [meson.project_build_root(), 'nftables'],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_exposure', find_program('e2e/exposure_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_upstream_socket', find_program('e2e/upstream_socket_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 120)
test('e2e_mesh', find_program('e2e/mesh_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_dns', find_program('e2e/dns_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 120)
test('e2e_members', find_program('e2e/members_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl], timeout: 120)
test('e2e_pool', find_program('e2e/pool_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl], timeout: 240)

join_flood = executable('join_flood', 'e2e/join_flood.cc', include_directories: root, implicit_include_directories: false,
  dependencies: [base, model, net])
test('e2e_cluster', find_program('e2e/cluster_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer, join_flood], timeout: 240)
test('e2e_operator', find_program('e2e/operator_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl], timeout: 300)
test('e2e_policy', find_program('e2e/policy_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_programs', find_program('e2e/programs_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240, priority: 1)
test('e2e_connections', find_program('e2e/connections_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_onboarding', find_program('e2e/onboarding_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
# Alone: its floods take all processors, and the calls beside them have the product's own deadlines.
test('e2e_attack', find_program('e2e/attack_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 300, is_parallel: false, priority: -1)
test('e2e_http', find_program('e2e/http_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_traces', find_program('e2e/traces_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_smuggling', find_program('e2e/smuggling_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 120)
test('e2e_http_clients', find_program('e2e/http_clients_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 120)
test('e2e_gateway', find_program('e2e/gateway_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_gateway_entries', find_program('e2e/gateway_entries_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 120)
test('e2e_adopt', find_program('e2e/adopt_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_ca', find_program('e2e/ca_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 300, priority: 1)
test('e2e_successor', find_program('e2e/successor_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)
test('e2e_outage', find_program('e2e/outage_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, meshd_steer], timeout: 240)

test('monitoring', find_program('e2e/monitoring_test.py'), timeout: 60)

subdir('torture')
test('e2e_watch_lock', find_program('e2e/watch_lock_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl, judge], timeout: 300)
test('e2e_api_abuse', find_program('e2e/api_abuse_test.py'), args: [meson.project_build_root()],
  depends: [meshd, meshd_server], timeout: 120)

subdir('contract')
subdir('clients')

# docs/cli.md is what the command table says: build/.../meshctl completion --format markdown > docs/cli.md
test('docs_cli', find_program('bash'),
  args: ['-c', 'diff <("$1" completion --format markdown) "$2"', '--', meshctl, files('../docs/cli.md')])
