# Suites: 'e2e' tests run the real programs, and 'quick' ones need no build. 'full' tests are slow, so only scripts/test --full
# and meson test --setup full run them.
patient = {'timeout_multiplier': 4, 'env': {'MESH_TEST_TIME_SCALE': '3'}}
add_test_setup('default', exclude_suites: 'full', is_default: true, kwargs: patient)
add_test_setup('full', kwargs: patient)

requires = find_program('requires')
programs = [meshd, meshd_server, meshctl, meshd_steer, meshd_netns, meshd_idle]
needs_hosts = ['root', '[test]', 'namespaces']
needs_tools = ['has:curl', 'has:dig', 'has:openssl', 'has:ss']
needs_ui = ui_enabled ? [] : ['lacks:a build with the web UI']
needs_bpf = needs_hosts + ['bpf']

if meson.is_cross_build()
  together += ['optimization=0']  # these tests run once, so compiling them is what takes time
endif

subdir('sim')
subdir('fuzz')
subdir('lint')
# Not has_header(), which would remember a miss after scripts/test has installed the package.
preprocess = [cpp.cmd_array(), get_option('cpp_args'), '-M', '-x', 'c++', '/dev/null']
if get_option('unit_tests') and run_command(preprocess, '-includedoctest/doctest.h', check: false).returncode() == 0
  doctest = declare_dependency(compile_args: ['-fexceptions', '-Wno-cpp'])  # with clang, it includes the obsolete <ciso646>
  subdir('unit')
elif get_option('unit_tests')
  test('unit', requires, args: ['lacks:doctest', '--'])
endif
subdir('torture')
test('release_check', find_program('release/check_test.py'))
test('release_mbedtls_pin', find_program('release/mbedtls_pin_test.py'))
test('release_sign', requires, args: ['[sign]', '[sign-test]', '--', files('release/sign_test.py')], timeout: 60)
test('release_repository', requires, args: ['root', 'namespaces', '[sign]', '[sign-test]', '--', files('release/repository_test.py')], timeout: 120)
test('release_provision', requires, args: [needs_hosts, '[sign]', '[dnf-test]', '--', files('release/provision_test.py')], suite: 'full', timeout: 400)
test('release_dnf', requires, args: [needs_hosts, '[dnf-test]', '--', files('release/dnf_test.py')], suite: 'full', timeout: 120)

steer_agent = executable('steer_agent', 'e2e/steer_agent.cc', include_directories: root, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [base, net, steering, shared_pch])
join_flood = executable('join_flood', 'e2e/join_flood.cc', include_directories: root, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [base, model, net, shared_pch])
field_tables = executable('field_tables', 'operations/field_tables.cc', include_directories: root, implicit_include_directories: false,
  dependencies: [model, shared_pch])
e2e_programs = programs + [steer_agent, join_flood, judge, field_tables]
alias_target('e2e_programs', e2e_programs)
subdir('outages')

# The test e2e_NAME runs e2e/NAME_test.py with the build folder. Keep the list sorted. Optional keys:
#   script   another NAME for the file        args      replaces the build folder
#   needs    see ./requires; default: BPF
#   full     true: in the suite 'full'        alone     true: no other test runs meanwhile
#   steady   true: in the suite 'steady', which gets the processors first
build_root = meson.project_build_root()
e2e_tests = {
  'acme': {'needs': needs_bpf + ['[http]']},
  'address': {'full': true},
  'adopt': {'needs': needs_bpf + ['[http]', '[programs]']},
  'adopt_capture': {'needs': needs_bpf + ['[http]', '[programs]']},
  'api_abuse': {'needs': ['root']},
  'api_examples': {'needs': needs_bpf + ['[http]', 'npm', needs_ui]},
  'api_usage': {},
  'api_usage_cluster': {'script': 'api_usage', 'args': [build_root, 'cluster'], 'full': true, 'timeout': 900},
  'entry_ownership': {},
  'attack': {'full': true},
  # Its floods use all processors, while the calls beside them have the product's own timeouts.
  'attack_flood': {'script': 'attack', 'args': [build_root, 'flood'], 'alone': true, 'full': true},
  'autoscaling': {'needs': needs_bpf, 'full': true},
  'backup': {'full': true},
  'ca': {'full': true},
  'capture': {},
  'capture_kernel': {'args': [meshd_steer, steer_agent]},
  'capture_nftables': {'script': 'capture', 'args': [build_root, 'nftables'], 'full': true},
  'failover': {},
  'failover_timeouts': {'script': 'failover', 'args': [build_root, 'sk_lookup'], 'full': true},
  'failover_nftables': {'script': 'failover', 'args': [build_root, 'nftables'], 'full': true},
  # It asserts that callers fail over within 250 ms.
  'failover_clients': {'needs': needs_bpf + ['[http]', '[programs]'], 'alone': true, 'full': true},
  'clone': {'full': true},
  'combinations': {'needs': needs_bpf + ['[http]', 'pip'], 'full': true, 'steady': true, 'timeout': 400},
  'cluster': {},
  'cluster_flood': {'script': 'cluster', 'args': [build_root, 'flood'], 'alone': true, 'full': true},
  # Its thousand simultaneous handshakes must finish within the product's own timeout.
  'connections': {'alone': true, 'full': true},
  'containers_churn': {'script': 'containers', 'args': [build_root, 'churn'], 'needs': needs_bpf + ['[containers]'],
    'full': true, 'timeout': 1500},
  'containers_docker': {'script': 'containers', 'args': [build_root, 'docker'], 'needs': needs_bpf + ['[clients]'], 'full': true},
  'containers_docker_containerd': {'script': 'containers', 'args': [build_root, 'docker-containerd'], 'needs': needs_bpf + ['[clients]'],
    'full': true},
  'containers_namespaces': {'script': 'containers', 'args': [build_root, 'namespaces'], 'needs': needs_bpf + ['[clients]']},
  'containers_podman': {'script': 'containers', 'args': [build_root, 'podman'], 'needs': needs_bpf + ['[clients]', '[containers]'], 'full': true},
  'debug': {'needs': needs_bpf + ['[programs]'], 'full': true},
  'demo': {'args': [build_root, 'root'], 'needs': needs_bpf + ['[demo]', needs_ui], 'full': true, 'alone': true},
  'demo_container': {'script': 'demo', 'args': [build_root, 'container'], 'needs': ['root', '[demo-dev]', needs_ui]},
  'demo_unprivileged': {'script': 'demo', 'args': [build_root, 'unprivileged'], 'needs': ['[demo-dev]', needs_ui]},
  'peer_cli': {'full': true},
  'peer_links': {'needs': needs_bpf + ['[http]'], 'full': true},
  'peer_routes': {'full': true},
  'terminal': {'args': [meshd, meshctl], 'needs': []},
  'run_as': {'needs': needs_bpf},
  'run_as_nftables': {'script': 'run_as', 'args': [build_root, 'nftables'], 'needs': needs_bpf, 'full': true},
  'segment_size': {},
  'self_registration': {},
  'tls': {'needs': needs_tools},
  'dev': {'args': [meshd, meshctl], 'needs': needs_tools},
  'differential': {'needs': needs_bpf + ['pip']},
  'differential_long': {'script': 'differential', 'args': [build_root, '--seed', '2', '--cases', '1500', '--peer'],
    'needs': needs_bpf + ['pip'], 'full': true, 'timeout': 900},
  'browser_login': {'needs': needs_bpf + ['[http]', 'npm']},
  'browser_login_failures': {'script': 'browser_login', 'args': [build_root, 'failures'],
    'needs': needs_bpf + ['[http]', 'npm'], 'full': true},
  'crash': {},
  'claims': {},
  'direct_port': {},
  'dns': {},
  'enforcement': {},
  'exposure': {},
  'host_record': {},
  'host_record_nftables': {'script': 'host_record', 'args': [build_root, 'nftables'], 'full': true},
  'exposure_nftables': {'script': 'exposure', 'args': [build_root, 'nftables'], 'full': true},
  'external_host': {'needs': needs_bpf + ['[http]']},
  'federation': {'needs': needs_bpf + ['[http]', 'pip']},
  'first_call': {},
  'gateway': {'needs': needs_bpf + ['[http]']},
  'gateway_entries': {},
  'openapi': {'needs': needs_bpf + ['[http]']},
  'gateway_filters': {'needs': needs_bpf + ['[http]']},
  'gateway_settings': {'full': true},
  'client_address': {'needs': needs_bpf + ['[http]']},
  'client_ip': {'needs': needs_bpf + ['[programs]']},
  'people_address': {'needs': needs_bpf + ['[programs]']},
  'udp': {'needs': needs_bpf},
  'udp_restart': {'needs': needs_bpf, 'args': [build_root, 'stopped'], 'full': true, 'timeout': 600},
  'udp_capture': {'needs': needs_bpf},
  'senders': {'needs': needs_bpf},
  'server_hosts': {'full': true},
  'reverted_server': {'full': true},
  'port_ranges': {'needs': needs_bpf + ['[programs]'], 'full': true},
  'port_ranges_nftables': {'script': 'port_ranges', 'args': [build_root, 'nftables'], 'needs': needs_bpf + ['[programs]'], 'full': true},
  'client_isolation': {'alone': true, 'full': true, 'timeout': 600},
  'consul_entries': {},
  'harness': {},
  'http': {'needs': needs_bpf + ['[http]']},
  'http_clients': {'needs': needs_bpf + ['[http]', 'npm', 'pip'], 'full': true},
  'host_addresses': {'full': true},
  'host_addresses_nftables': {'script': 'host_addresses', 'args': [build_root, 'nftables'], 'full': true},
  'instances': {'full': true},
  'instances_nftables': {'script': 'instances', 'args': [build_root, 'nftables'], 'full': true},
  'intention_default': {},
  'flow_record': {'needs': needs_bpf, 'full': true},
  'mesh_api': {},
  'deployments': {},
  'drain': {'full': true},
  'drain_evidence': {'full': true},
  'partial_reads': {},
  'ipv6': {'needs': needs_bpf + ['[http]']},
  'ipv6_loopback': {},
  'join': {},
  'local_resolver': {'needs': needs_bpf + ['[clients]']},
  'kubernetes': {'needs': needs_bpf + ['[clients]', 'pip']},
  'kubernetes_join': {'needs': needs_bpf + ['[clients]', 'pip'], 'full': true},
  'many_services': {'args': [build_root, '600'], 'full': true},
  'many_services_4096': {'script': 'many_services', 'args': [build_root, '4096'], 'full': true, 'timeout': 1200},
  'members': {},
  'mesh': {},
  'monitoring': {'args': [], 'needs': ['[monitoring]']},
  'prometheus': {'needs': needs_bpf + ['[monitoring]']},
  'network_manager': {'needs': needs_bpf + ['has:apt-get', 'has:systemctl'], 'full': true, 'timeout': 900},
  'onboarding': {},
  'operator': {},
  'clock_one': {'script': 'clock', 'args': [build_root, 'one'], 'full': true},
  'clock_three': {'script': 'clock', 'args': [build_root, 'three'], 'full': true},
  'outage': {},
  'downtime_week': {'script': 'downtime', 'args': [build_root, 'week']},
  'downtime_long': {'script': 'downtime', 'args': [build_root, 'long'], 'full': true},
  'downtime_removed': {'script': 'downtime', 'args': [build_root, 'removed'], 'full': true},
  'downtime_peer': {'script': 'downtime', 'args': [build_root, 'peer'], 'full': true},
  'people': {'needs': needs_bpf + ['[http]', 'npm', 'pip']},
  'people_disruptions': {'needs': needs_bpf + ['has:/dev/net/tun'], 'full': true, 'timeout': 400},
  'people_programs': {'needs': needs_bpf + ['[http]', '[programs]', '[browser]', 'npm'], 'full': true},
  'people_workstation': {'needs': needs_bpf + ['[http]', '[programs]', 'npm'], 'full': true},
  'policy': {},
  'policy_restart': {},
  'policy_restart_server': {'script': 'policy_restart', 'args': [build_root, 'server'], 'full': true},
  'pool': {},
  'pool_lagging': {'script': 'pool', 'args': [build_root, 'lagging'], 'full': true},
  'probe': {'needs': needs_bpf + ['[programs]']},
  'programs': {'needs': needs_bpf + ['[http]', '[programs]'], 'full': true},
  'protect': {},
  'proxyless': {'needs': needs_bpf + ['[http]', 'pip']},
  'public_api': {'needs': needs_bpf + ['[http]'], 'full': true},
  'quickstart': {'needs': needs_hosts + ['[http]', 'pip']},
  'partial_proxy': {},
  'readme': {'needs': needs_bpf + ['[programs]']},
  'reap': {'needs': ['root'], 'full': true},
  'reload': {},
  'replication_setting': {},
  'resource_limits': {'args': [build_root, 'diagnosis'], 'needs': needs_bpf + ['[programs]']},
  'resource_limits_recovery': {'script': 'resource_limits', 'args': [build_root, 'recovery'], 'needs': needs_bpf + ['[programs]'], 'full': true},
  'restart_failures': {'script': 'restart', 'args': [build_root, 'failures'], 'needs': needs_bpf + ['[http]', 'pip']},
  'restart_policy': {'script': 'restart', 'args': [build_root, 'policy'], 'needs': needs_bpf + ['[http]', 'pip']},
  'restart_traffic': {'script': 'restart', 'args': [build_root, 'traffic'], 'needs': needs_bpf + ['[http]', 'pip']},
  'revocation': {},
  'shares': {'args': [build_root, 'quick'], 'needs': needs_bpf},
  'shares_defaults': {'script': 'shares', 'args': [build_root, 'defaults'], 'needs': needs_bpf, 'full': true},
  'server_route': {},
  'silent_names': {'full': true},
  'silent_locks': {'args': [build_root, 'defaults'], 'full': true, 'timeout': 400},
  'silent_locks_shortest': {'script': 'silent_locks', 'args': [build_root, 'shortest'], 'full': true},
  'sidecars': {'needs': needs_bpf + ['[clients]']},
  'sidecars_podman': {'script': 'sidecars', 'args': [build_root, 'podman'], 'needs': needs_bpf + ['[containers]'], 'full': true},
  'smuggling': {'needs': needs_bpf + ['[http]']},
  'sso': {'needs': ['root', 'npm']},
  'steer': {'args': [meshd_steer, steer_agent]},
  'successor': {'needs': needs_bpf + ['pip'], 'full': true},
  'traces': {'needs': needs_bpf + ['[monitoring]', 'pip']},
  'harm': {'full': true, 'timeout': 900},
  'response_times': {'needs': needs_bpf + ['has:/dev/net/tun', '[programs]'], 'full': true},
  'traffic_history_agent': {'script': 'traffic_history', 'args': [build_root, 'agent'], 'full': true},
  'traffic_history_servers': {'script': 'traffic_history', 'args': [build_root, 'servers'], 'full': true, 'timeout': 600},
  'transparency': {'needs': needs_bpf + ['pip']},
  'budgets': {},
  'socket_path': {'needs': needs_bpf + ['[http]']},
  'shared_folders': {},
  'upstream_socket': {},
  'warm_connections': {'needs': needs_bpf + ['has:nft'], 'full': true, 'timeout': 300},
  'watch_lock': {'full': true},
}
foreach group : ['applications', 'files', 'firewall', 'gateways', 'hosts', 'membership', 'network', 'policy', 'resources',
                 'servers', 'steering', 'tokens']
  needs = needs_bpf + ['[http]', '[programs]'] + (group == 'applications' ? ['tool:node'] : [])
  e2e_tests += {'faults_' + group: {'script': 'faults', 'args': [build_root, group], 'needs': needs,
    'full': group not in ['applications', 'policy']}}
endforeach
needs_link = needs_bpf + ['has:/dev/net/tun', 'pip']
e2e_tests += {'balancing': {'needs': needs_link, 'full': true}}
foreach place : ['cluster', 'peers']
  differential = {'script': 'differential', 'needs': needs_link}
  e2e_tests += {
    'differential_' + place: differential + {'args': [build_root, '--network', place, '--seed', '10']},
    'differential_' + place + '_long': differential + {'args': [build_root, '--network', place, '--seed', '2', '--cases', '12'],
      'full': true, 'timeout': 1200},
  }
endforeach
# The cases of networks_test.py. Those with hundreds of clients use all processors.
foreach name, spec : {
  'gaps': {'cases': ['gap', 'long-gap', 'peer-gap', 'long-peer-gap'], 'full': true},
  'ingress': {'cases': ['ingress-clients'], 'full': true},
  'memory': {'cases': ['slow-readers', 'limited-memory'], 'full': true, 'alone': true},
  'programs': {'cases': ['frozen-grpc', 'refused-uploads', 'blocked-uploads', 'blocked-http2-uploads'],
    'needs': needs_link + ['[networks]'], 'full': true},
  'streams': {'cases': ['event-streams'], 'full': true, 'alone': true},
  'waits': {'cases': ['late-calls', 'full-queue'], 'full': true, 'alone': true},
  'watches': {'cases': ['watches']},
}
  e2e_tests += {'networks_' + name: {'script': 'networks', 'args': [build_root, spec['cases']], 'needs': needs_link} + spec}
endforeach
foreach recipe : ['cluster', 'cluster-names', 'sentinel']
  e2e_tests += {'redis_' + recipe.underscorify(): {'script': 'redis', 'args': [build_root, recipe], 'needs': needs_bpf + ['[programs]'],
    'full': true}}
endforeach
# The suite 'threads' is what scripts/test --threads runs under ThreadSanitizer.
threads_tests = ['cluster', 'dns', 'federation', 'gateway', 'harness', 'http', 'mesh', 'policy_restart', 'reload', 'restart_failures',
  'restart_policy', 'restart_traffic', 'udp']
foreach name, spec : e2e_tests
  suites = ['e2e'] + (spec.get('full', false) ? ['full'] : []) + (name in threads_tests ? ['threads'] : [])
  suites += spec.get('steady', false) ? ['steady'] : []
  script = files('e2e' / spec.get('script', name) + '_test.py')
  test('e2e_' + name, requires, args: [spec.get('needs', needs_bpf), '--', script, spec.get('args', build_root)],
    depends: e2e_programs, suite: suites, timeout: spec.get('timeout', 300),
    is_parallel: not spec.get('alone', false))
endforeach

test('upgrade_fixtures', requires, args: [needs_bpf, '--', files('upgrade/fixtures_test.py'), build_root],
  depends: e2e_programs, suite: 'e2e', timeout: 300)

replay = [needs_bpf, '--', files('operations/fuzz.py'), build_root, '--quick', '--minimize-minutes', '0', '--trace', '--replay']
test('e2e_operations', requires, args: [replay, files('operations/lists/full_disk')], depends: e2e_programs, suite: 'e2e', timeout: 300)
test('e2e_operations_hosts', requires, args: [replay, files('operations/lists/hosts')], depends: e2e_programs, suite: ['e2e', 'full'],
  timeout: 600)
test('e2e_operations_stale_address', requires, args: [replay, files('operations/lists/stale_address')], depends: e2e_programs,
  suite: ['e2e', 'full'], timeout: 600)
test('e2e_operations_teams', requires, args: [needs_bpf, '--', files('operations/fuzz.py'), build_root, '--teams', '--actions', '25',
  '--minimize-minutes', '0', '--trace'], depends: e2e_programs, suite: 'e2e', timeout: 300)
test('operations_model', find_program('operations/model_test.py'))

# The runner gives the suite 'steady' priority, because the mesh would report starved applications as slow.
incidents = [needs_bpf, 'pip', '--', files('incidents/incidents_test.py'), build_root]
test('e2e_incident', requires, args: [incidents, '--only', 'TCP service without a check'], depends: e2e_programs,
  suite: ['e2e', 'steady'], timeout: 300)
steady = ['e2e', 'full', 'steady']
foreach part : ['1', '2', '3', '4']
  test('e2e_incidents_' + part, requires, args: [incidents, '--part', part + '/4'], depends: e2e_programs, suite: steady,
    timeout: 1800)
  test('e2e_wide_incidents_' + part, requires, args: [incidents, '--wide', '--part', part + '/4'], depends: e2e_programs,
    suite: steady, timeout: 1800, is_parallel: get_option('b_sanitize') == 'none')  # with sanitizers, one wide mesh needs a core
endforeach
test('e2e_no_false_alarms', requires, args: [incidents, '--wide', '--healthy-minutes', '3'], depends: e2e_programs, suite: steady,
  timeout: 600, is_parallel: get_option('optimization') == '2')

test('mbedtls_download', find_program('e2e/mbedtls_download_test.py'), suite: 'e2e', timeout: 60)

test('runner', find_program('runner/runner_test.py'), suite: 'lint', timeout: 60)
test('scripts_host', find_program('scripts/host_test.py'), args: build_root, timeout: 60)
test('scripts_release_check', requires, args: ['has:git', '--', files('scripts/release_check_test.py')], timeout: 60)

subdir('hardening')
subdir('contract')
subdir('clients')
subdir('docs')
test('docs_consul_differences', find_program('consul/listed.py'))
subdir('ui')

# docs/reference/cli.md is what the command table says: build/.../meshctl completion --format markdown > docs/reference/cli.md
test('docs_cli', find_program('bash'),
  args: ['-c', 'diff <("$1" completion --format markdown) "$2"', '--', meshctl, files('../docs/reference/cli.md')])
