# Real daemons on loopback; no root.
foreach name : ['checks', 'acl', 'audit', 'consul_config', 'discovery', 'dns', 'external', 'history', 'hostile', 'keys', 'leaf', 'login', 'owners',
    'inputs', 'peer_policy',
    'secrets', 'sidecars',
    'forwarding', 'peering',
    'consul_merge', 'fail_closed', 'migration',
    'consul_api', 'consul_commands', 'entries',
    'key_access', 'write_back',
    'query', 'rights', 'rollout', 'transport', 'ttl', 'txn', 'watch']
  test('contract_' + name, requires, args: [needs_tools, '--', files(name + '_test.py'), meson.project_build_root()],
    depends: [meshd, meshd_server, meshctl], suite: 'e2e', timeout: 120)
  test('contract_' + name + '_http2', requires,
    args: [needs_tools, 'pip', '--', files(name + '_test.py'), meson.project_build_root(), '--http2'],
    depends: [meshd, meshd_server, meshctl], suite: name in ['keys', 'transport'] ? 'e2e' : ['e2e', 'full'], timeout: 120)
endforeach

# Slow: it waits for a link to fail, and derives a backup's key three times.
test('contract_peer_history', requires, args: [needs_tools, '--', files('peer_history_test.py'), meson.project_build_root()],
  depends: [meshd, meshd_server, meshctl], suite: ['e2e', 'full'], timeout: 300)

# Slow: it creates 600 tokens, and derives a backup's key twice.
test('contract_secrets_slow', requires, args: [needs_tools, '--', files('secrets_test.py'), meson.project_build_root(), '--slow'],
  depends: [meshd, meshd_server, meshctl], suite: ['e2e', 'full'], timeout: 300)

# Slow: it waits until a failing check becomes a problem.
test('contract_readers_slow', requires, args: [needs_tools, '--', files('readers_test.py'), meson.project_build_root(), '--slow'],
  depends: [meshd, meshd_server, meshctl], suite: ['e2e', 'full'], timeout: 300)

# The API's HTTP version makes no difference to these.
foreach name : ['apply', 'check_peers', 'explain', 'node_names', 'people', 'saved_tokens', 'proxy_peers', 'readers', 'recursors']
  test('contract_' + name, requires, args: [needs_tools, '--', files(name + '_test.py'), meson.project_build_root()],
    depends: [meshd, meshd_server, meshctl], suite: 'e2e', timeout: 120)
endforeach
