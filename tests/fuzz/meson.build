# NAME -> what NAME_fuzz.cc links with. One a line, sorted.
fuzz_targets = {
  'address': [net],
  'certificate': [net],
  'check_target': [agent],
  'client_hello': [net],
  'command': [server],
  'dns_query': [agent_dns],
  'filter': [base],
  'gossip_packet': [gossip],
  'gossip_stream': [gossip],
  'hcl': [model],
  'http1_request': [net],
  'http1_response': [net],
  'http_api': [agent_http_api, server],
  'http_stream': [net],
  'identity_text': [model],
  'json': [model],
  'jwt': [agent_proxy, nettle, dependency('hogweed')],
  'log_record': [storage, sim_disk],
  'path': [model],
  'preface': [agent_proxy],
  'raft_message': [raft],
  'raft_opening': [server],
  'route': [model],
  'rpc_frame': [net],
  'registered': [agent],
  'record_files': [agent],
  'snapshot_archive': [agent_http_api],
  'snapshot_file': [model],
  'steer_frame': [steer_protocol],
  'text_forms': [base],
  'tls_handshake': [net],
  'tls_record': [net],
  'trace_context': [agent_proxy],
  'wire': [model],
  'yaml': [model],
}

# libFuzzer reads every counter after each input: those of code that a target cannot reach go. mold 1.10 keeps them.
reachable_only = ['-fuse-ld=bfd', '-Wl,--gc-sections', '-Wl,-z,start-stop-gc']

if not get_option('fuzz')
  replay = static_library('replay', 'replay_main.cc', include_directories: root, implicit_include_directories: false, dependencies: base)
endif

foreach name, dependencies : fuzz_targets
  if get_option('fuzz')
    executable(name + '_fuzz', name + '_fuzz.cc', include_directories: root, implicit_include_directories: false,
      link_args: ['-fsanitize=fuzzer'] + reachable_only, dependencies: dependencies)
  else
    over_corpus = executable(name + '_fuzz', name + '_fuzz.cc', include_directories: root, implicit_include_directories: false,
      link_with: replay, dependencies: [base] + dependencies)
    test('fuzz_corpus_' + name, over_corpus, args: meson.current_source_dir() / 'corpus' / name, suite: 'fuzz')
  endif
endforeach
