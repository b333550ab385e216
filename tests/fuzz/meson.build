# NAME -> what NAME_fuzz.cc links with. One a line, sorted.
fuzz_targets = {
  'acme': [server],
  'address': [net],
  'address_template': [model, net],
  'backup_file': [server],
  'certificate': [net],
  'check_target': [agent],
  'client_hello': [net],
  'command': [server],
  'config': [cli],
  'consul_snapshot': [cli],
  'container_labels': [agent],
  'cors': [model],
  'dns_query': [agent_dns],
  'fast_path': [net],
  'filter': [base],
  'flow_record': [server],
  'gossip_packet': [gossip],
  'gossip_stream': [gossip],
  'hcl': [model],
  'host_files': [agent],
  'http1_request': [net],
  'http1_response': [net],
  'forwarding': [agent_http_api, server],
  'http_api': [agent_http_api, server],
  'http_stream': [net],
  'identity_text': [model],
  'intention_batch': [agent_http_api, server],
  'json': [model],
  'json_schema': [model],
  'jwt': [agent_proxy, nettle, dependency('hogweed')],
  'kernel_files': [agent],
  'kubernetes': [kubernetes_core],
  'log_record': [storage, sim_disk],
  'login_cookies': [agent_proxy],
  'netlink': [steer],
  'nomad_hooks': [cli],
  'oidc': [net],
  'openapi_document': [model],
  'openapi_request': [model],
  'parcel': [daemon],
  'path': [model],
  'peer_message': [server, sim_site],
  'preface': [agent_proxy],
  'proxy_header': [agent_proxy],
  'raft_message': [raft],
  'raft_opening': [server],
  'replies': [agent_proxy],
  'route': [model],
  'rpc_frame': [net],
  'registered': [agent],
  'record_files': [agent],
  'snapshot_archive': [agent_http_api],
  'snapshot_file': [model],
  'steer_frame': [agent, steer_protocol],
  'text_forms': [base],
  'name_constraints': [net, mbedtls],
  'tls13_record': [net],
  'tls_handshake': [net],
  'tls_record': [net],
  'tls_stream': [net],
  'trace_context': [agent_proxy],
  'traffic_report': [model],
  'tunnel_header': [federation],
  'udp_frames': [agent_proxy],
  'unix_listeners': [cli],
  'wire': [model],
  'xds_request': [agent],
  'workload_api': [agent],
  'yaml': [model],
}

# libFuzzer reads every counter after each input: those of code that a target cannot reach go. mold 1.10 keeps them.
reachable_only = ['-fuse-ld=bfd', '-Wl,--gc-sections', '-Wl,-z,start-stop-gc']

fuzz_kwargs = {'include_directories': root, 'implicit_include_directories': false, 'cpp_pch': pch}
if get_option('fuzz')
  foreach name, dependencies : fuzz_targets
    executable(name + '_fuzz', name + '_fuzz.cc', link_args: ['-fsanitize=fuzzer'] + reachable_only, dependencies: dependencies,
      kwargs: fuzz_kwargs)
  endforeach
else
  replay_sources = []
  replay_dependencies = [shared_pch]
  foreach name, dependencies : fuzz_targets
    replay_sources += name + '_fuzz.cc'
    replay_dependencies += dependencies
  endforeach
  all_targets = custom_target(input: replay_sources, output: 'all_targets.cc', command: [find_program('combine.py'), '@OUTPUT@', '@INPUT@'])
  replay = executable('replay', 'replay_main.cc', all_targets, dependencies: replay_dependencies, cpp_args: cold_args,
    kwargs: fuzz_kwargs)
  foreach name : fuzz_targets.keys()
    test('fuzz_corpus_' + name, replay, args: [name, meson.current_source_dir() / 'corpus' / name], suite: 'fuzz')
  endforeach
endif
