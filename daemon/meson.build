daemon_args = {'include_directories': root, 'implicit_include_directories': false, 'cpp_pch': '../base/pch/pch.h', 'install': true}

subdir('steer')
steering_lib = static_library('steering', 'egress_log.cc', 'steer_client.cc', 'steering.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../base/pch/pch.h',
  dependencies: [base, net, steer_protocol])
steering = declare_dependency(link_with: steering_lib, include_directories: root, dependencies: [base, net, steer_protocol])

replace_sources = files('memory_file.cc', 'replace/drain_policy.cc', 'replace/drainer.cc', 'replace/handover.cc',
  'replace/main_socket.cc', 'replace/policy_export.cc', 'replace/predecessor.cc', 'replace/protocol.cc',
  'replace/replacement.cc', 'replace/standby.cc', 'replace/successor.cc')

# What both programs are made of: the agent.
daemon_deps = [base, model, net, gossip_driver, agent, agent_dns, agent_http_api, agent_proxy, cli, steering]
daemon_lib = static_library('daemon', 'agent_part.cc', 'agent_verbs.cc', 'api_loop.cc', 'burst_memory.cc', 'caller_proof.cc', 'command_line.cc', 'descriptors.cc', 'doctor.cc',
  'doctor_files.cc', 'doctor_run.cc',
  'gossip_keys.cc', 'gossip_part.cc', 'gossip_peers.cc', 'host_config.cc', 'join.cc', 'line_log.cc', 'mesh_part.cc', 'node_process.cc', 'notify.cc', 'parcel.cc', 'process.cc', 'process_metrics.cc',
  'https_files.cc', 'startup.cc',
  'member_search.cc',
  'registered_writer.cc', 'address_watch.cc', 'clone_guard.cc', 'identity_verbs.cc', 'readiness.cc', 'reexec.cc', 'run_agent.cc', 'server_discovery.cc', 'server_links.cc',
  replace_sources,
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: '../base/pch/pch.h', dependencies: daemon_deps)
daemon = declare_dependency(link_with: daemon_lib, dependencies: daemon_deps)

meshd = executable('meshd', 'meshd_main.cc', dependencies: daemon, install_dir: get_option('sbindir'), kwargs: daemon_args)

meshd_server = executable('meshd-server', 'dev.cc', 'init.cc', 'meshd_server_main.cc', 'recover.cc', 'run_server.cc', 'server_folder.cc', 'server_part.cc',
  'backup.cc', 'first_server_files.cc',
  dependencies: [daemon, server], override_options: together,
  install_dir: get_option('sbindir'), kwargs: daemon_args)
