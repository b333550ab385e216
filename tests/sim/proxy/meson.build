if get_option('b_sanitize') == 'thread'
  subdir_done()  # the simulation has one thread, and net/loop/tsan_close.cc also defines syscall()
endif

# What does not touch the proxy is optimized in every build, so that seeds stay cheap.
proxy_sim_lib = static_library('proxy_sim_parts',
  'application.cc', 'body.cc', 'check_attempts.cc', 'check_failures.cc', 'check_metrics.cc', 'check_timing.cc', 'checker.cc',
  'client.cc', 'evidence.cc', 'generator.cc', 'http1_wire.cc', 'http2_wire.cc', 'invariant.cc', 'keep_alive.cc', 'kernel.cc', 'network.cc',
  'run.cc', 'scenario.cc', 'warm_start.cc', 'wire.cc', '../outcome.cc',
  include_directories: root, override_options: always_optimized, implicit_include_directories: false, cpp_pch: base_pch,
  dependencies: [base, nghttp2])
# handshake.cc and system_calls.cc replace definitions in libraries, so they belong to the program.
proxy_sim = executable('proxy_sim', 'agents.cc', 'handshake.cc', 'main.cc', 'snapshots.cc', 'system_calls.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, link_with: proxy_sim_lib,
  dependencies: [agent_proxy, liburing, dependency('dl'), shared_pch])

# A seed takes under 5 ms unoptimized, and about three times that with sanitizers.
seeds = get_option('b_sanitize') == 'none' ? '10000' : '3000'
test('sim_proxy', proxy_sim, args: ['--stop-at-failure', '--seeds', seeds], suite: 'sim', timeout: 300)
# Rare orderings that were once faults. A change to the generator needs new seeds here.
foreach name, seed : {'inherited_dial': '165981', 'denied_hedge': '77622'}
  test('sim_proxy_' + name, proxy_sim, args: ['--first', seed, '--seeds', '1'], suite: 'sim')
endforeach
test('sim_proxy_is_deterministic', proxy_sim, args: ['--stop-at-failure', '--first', '100001', '--seeds', '200', '--twice'],
  suite: 'sim', timeout: 300)
test('sim_proxy_more_seeds', proxy_sim, args: ['--stop-at-failure', '--first', '10001', '--seeds', '30000'],
  suite: ['sim', 'full'], timeout: 900)
