# The deterministic simulator. sim_parts: what depends on no product code but base; sim: whole clusters.
sim_parts_lib = static_library('sim_parts',
  'adversary.cc', 'client.cc', 'cuts.cc', 'event_queue.cc', 'faults.cc', 'linearize.cc', 'network.cc', 'outcome.cc', 'plays.cc', 'process.cc', 'profile.cc',
  'raft_checker.cc', 'kv.cc', 'sim_tables.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [raft, shared_pch])
sim_parts = declare_dependency(link_with: sim_parts_lib, include_directories: root, dependencies: [raft])

# The simulated disk, for the tests of storage/ and for the simulator.
sim_disk_lib = static_library('sim_disk',
  'sim_disk.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, storage, shared_pch])
sim_disk = declare_dependency(link_with: sim_disk_lib, include_directories: root, dependencies: [base, storage])

sim_raft_lib = static_library('sim_raft',
  'log_damage.cc', 'raft_cluster.cc', 'replica.cc', 'server.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_parts, sim_disk, server, shared_pch])
sim_raft = declare_dependency(link_with: sim_raft_lib, include_directories: root, dependencies: [sim_parts, sim_disk, server])

sim_member_lib = static_library('sim_member',
  'lock_load.cc', 'member_cluster.cc', 'member_host.cc', 'session_host.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_raft, server, shared_pch])
sim_member = declare_dependency(link_with: sim_member_lib, include_directories: root, dependencies: [sim_raft, server])

sim_gossip_lib = static_library('sim_gossip',
  'gossip_checker.cc', 'gossip_host.cc', 'gossip_pool.cc', 'gossip_profile.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_parts, gossip, shared_pch])
sim_gossip = declare_dependency(link_with: sim_gossip_lib, include_directories: root, dependencies: [sim_parts, gossip])

sim_mesh_lib = static_library('sim_mesh',
  'mesh/mesh_agent.cc', 'mesh/mesh_checker.cc', 'mesh/mesh_cluster.cc', 'mesh/mesh_profile.cc', 'mesh/mesh_server.cc',
  'mesh/readers.cc', 'mesh/rpc_network.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_raft, server, agent, agent_http_api, shared_pch])
sim_mesh = declare_dependency(link_with: sim_mesh_lib, include_directories: root, dependencies: [sim_raft, server, agent, agent_http_api])

sim_site_lib = static_library('sim_site', 'peering/test_site.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [server, shared_pch])
sim_site = declare_dependency(link_with: sim_site_lib, include_directories: root, dependencies: [server])

# mesh/virtual_loop.cc stands in for net/loop/loop.cc and net/loop/timer_uv.cc, so it belongs to the program: the linker meets it first.
# It also redefines classes of shared_pch.
sim = executable('sim', 'main.cc', 'minimise.cc', 'mesh/virtual_loop.cc', 'peering/peer_network.cc', 'peering/scenarios.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_raft, sim_member, sim_gossip, sim_mesh, sim_site])
foreach subject : ['raft', 'members', 'locks', 'mesh', 'gossip']
  what = ['--what', subject]
  test('sim_' + subject, sim, args: what + ['--seeds', '5', '--stop-at-failure'], suite: 'sim', timeout: 300)
  test('sim_' + subject + '_is_deterministic', sim, args: what + ['--first', '1000', '--seeds', '2', '--twice'],
    suite: ['sim', 'full'], timeout: 300)
  test('sim_' + subject + '_more_seeds', sim, args: what + ['--first', '6', '--seeds', '10', '--stop-at-failure'],
    suite: ['sim', 'full'], timeout: 300)
endforeach
test('sim_peering', sim, args: ['--what', 'peering', '--seeds', '2', '--stop-at-failure'], suite: 'sim', timeout: 300)
test('sim_many_peers', sim, args: ['--what', 'peering', '--first', '7', '--seeds', '2', '--twice'], suite: 'full', timeout: 300)

# What the data plane's protections are worth (docs/resilience.md); scripts/bench resilience prints the table.
sim_calls_lib = static_library('sim_calls',
  'calls/calls.cc', 'calls/shared_rate.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [sim_parts, agent_proxy, rate_shares, shared_pch])
sim_calls = declare_dependency(link_with: sim_calls_lib, include_directories: root, dependencies: [sim_parts, agent_proxy, rate_shares])
executable('calls', 'calls/main.cc',
  include_directories: root, implicit_include_directories: false, build_by_default: false, dependencies: [sim_calls])

subdir('proxy')
