# Those that need no more than the section [clients] of scripts/packages; scripts/clients runs all.
clients_test = find_program('clients_test.py')
foreach name, families : {
  'patroni': ['patroni'],
  'libraries': ['python-consul'],
  'balancers': ['haproxy', 'nginx'],
  'dns': ['dnsmasq', 'unbound', 'dig', 'kdig', 'drill'],
}
  test('clients_' + name, clients_test, args: [meson.project_build_root()] + families, depends: [meshd, meshd_server, meshctl], timeout: 240)
endforeach
