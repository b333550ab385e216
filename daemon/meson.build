daemon_args = {'include_directories': root, 'implicit_include_directories': false, 'cpp_pch': pch, 'install': true}

# A library of its own, so that a new commit recompiles one line.
commit_lib = static_library('commit', include_directories: root, implicit_include_directories: false,
  sources: vcs_tag(input: 'commands/commit.cc.in', output: 'commit.cc', fallback: 'unknown',
    command: ['sh', '-c', 'git describe --always --dirty --abbrev=12 "--exclude=*"']))

crash_handler = declare_dependency(dependencies: base,
  link_with: static_library('crash_handler', 'process/build_id.cc', 'process/crash_handler.cc', dependencies: [base, shared_pch], kwargs: cold))

subdir('steer')
subdir('kubernetes')
subdir('netns')
steering_lib = static_library('steering', 'steer/client/egress_log.cc', 'steer/client/steer_client.cc', 'steer/client/steering.cc',
  cpp_pch: pch, dependencies: [base, net, steer_protocol, shared_pch], kwargs: cold)
steering = declare_dependency(link_with: steering_lib, include_directories: root, dependencies: [base, net, steer_protocol])

replace_sources = files('replace/drain_policy.cc', 'replace/drainer.cc', 'replace/handover.cc',
  'replace/main_socket.cc', 'replace/policy_export.cc', 'replace/predecessor.cc', 'replace/protocol.cc',
  'replace/replacement.cc', 'replace/standby.cc', 'replace/successor.cc')

# What both programs are made of: the agent.
daemon_deps = [base, model, net, gossip_driver, agent, agent_drivers, agent_dns, agent_http_api, agent_proxy, cli, steering]
daemon_deps += [agent_ui, crash_handler]
daemon_lib = static_library('daemon', 'agent_part.cc', 'commands/agent_verbs.cc', 'api_loop.cc', 'process/burst_memory.cc', 'commands/command_line.cc', 'process/descriptors.cc', 'doctor.cc',
  'process/cpu_limit.cc', 'process/memory_limit.cc', 'process/startup_pages.cc',
  'doctor_files.cc', 'doctor_run.cc',
  'host_config.cc', 'commands/join.cc', 'process/line_log.cc', 'agent_services.cc', 'data_plane.cc', 'steering_service.cc', 'node_process.cc', 'process/notify.cc', 'process/parcel.cc', 'process/process.cc', 'process/process_metrics.cc',
  'process/crash_log.cc',
  'container_part.cc', 'https_files.cc', 'process/forward_listener.cc', 'process/metrics_listener.cc', 'startup.cc',
  'address_watch.cc', 'clone_guard.cc', 'commands/identity_verbs.cc', 'readiness.cc', 'process/reexec.cc', 'commands/run_agent.cc', 'server_discovery.cc',
  'federation_part.cc', 'gateway_thread.cc',
  'steer/client/direct_watch.cc', 'steer/client/counts_query.cc', 'own_paths.cc', replace_sources,
  cpp_pch: pch, dependencies: [daemon_deps, shared_pch], kwargs: cold)
daemon = declare_dependency(link_with: [daemon_lib, commit_lib], dependencies: daemon_deps)

# The linker keeps the first copy of an inline function or template instance, so the hot libraries come first.
hot_libs = [agent_proxy_lib, net_http_lib, net_protocols_lib, base_lib, model_lib, net_lib, agent_dns_lib, agent_http_api_lib, agent_lib]

meshd = executable('meshd', 'meshd_main.cc', link_whole: hot_libs, dependencies: [daemon, shared_pch], install_dir: get_option('sbindir'), kwargs: daemon_args)

meshd_server = executable('meshd-server', 'commands/dev.cc', 'commands/init.cc', 'meshd_server_main.cc', 'commands/recover.cc', 'commands/run_server.cc', 'commands/server_folder.cc', 'frontend/rpc_port.cc', 'server_part.cc',
  'commands/backup.cc', 'commands/first_server_files.cc',
  link_whole: hot_libs + [raft_lib, storage_lib, server_lib], dependencies: [daemon, server, shared_pch], override_options: together,
  install_dir: get_option('sbindir'), kwargs: daemon_args)
