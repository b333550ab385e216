# Those that need no more than the section [clients] of scripts/packages; scripts/clients runs all.
clients_test = files('clients_test.py')
foreach name, families : {
  'patroni': ['patroni'],
  'libraries': ['python-consul'],
  'balancers': ['haproxy', 'nginx'],
  'dns': ['dnsmasq', 'unbound', 'dig', 'kdig', 'drill'],
}
  test('clients_' + name, requires, args: [needs_hosts, '[clients]', '--', clients_test, meson.project_build_root(), families],
    depends: programs, suite: name == 'patroni' ? ['e2e', 'full'] : 'e2e', timeout: 240)
endforeach
test('clients_workload_api', requires, args: [needs_hosts, 'pip', '--', clients_test, meson.project_build_root(), 'spiffe-grpc'],
  depends: programs, suite: 'e2e', timeout: 240)

executable('json_schema_runner', 'json_schema_runner.cc', include_directories: root, implicit_include_directories: false,
  dependencies: [model, shared_pch])
