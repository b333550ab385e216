# Benchmarks: built on demand (ninja bench/NAME), never part of the tests. Figures go to docs/reference/benchmarks.md.
executable('persistent_map_bench', 'persistent_map_bench.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [base])
executable('log_append', 'log_append.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [storage])
executable('steering_bench', 'steering_bench.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [base, net, steer])
executable('tls_bench', 'tls_bench.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [net])
executable('gossip_trial', 'gossip_trial.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [sim_gossip])
executable('load', 'load.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [base, nghttp2])
executable('relay', 'relay.cc', build_by_default: false, dependencies: [fmt])
executable('tier', 'tier.cc', build_by_default: false, dependencies: [fmt])
executable('sim_10k', 'sim_10k.cc', '../tests/sim/mesh/virtual_loop.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [sim_mesh])
executable('traffic_bench', 'traffic_bench.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [agent])
executable('traffic_store_bench', 'traffic_store_bench.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [server])
executable('state_memory', 'state_memory.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [server])
executable('member_load', 'member_load.cc', 'member_pool.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [agent_drivers])
executable('fleet_load', 'fleet_load.cc', 'fleet_channel.cc', 'fleet_dials.cc', 'fleet_host.cc', 'fleet_plan.cc', 'member_pool.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [agent_drivers, agent_http_api])
