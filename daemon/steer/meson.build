# meshd-steer. The program for the kernel is compiled by clang whatever compiles the rest.
clang_bpf = find_program('clang-22', 'clang')
libbpf = dependency('libbpf')
bpf_headers = '/usr/include' / build_machine.cpu_family() + '-linux-gnu'  # asm/types.h in Debian
steer_built_in = []
foreach name, source : {'program': ['bpf/steer.bpf.c', []], 'capture': ['bpf/capture.bpf.c', ['-DHAVE_SET_RETVAL']],
                        'capture_eperm': ['bpf/capture.bpf.c', []], 'netns': ['bpf/netns.bpf.c', []], 'client': ['bpf/client.bpf.c', []],
                        'senders': ['bpf/senders.bpf.c', []], 'guard': ['bpf/guard.bpf.c', []], 'dials': ['bpf/dials.bpf.c', []]}
  function = 'built_in_' + name
  # -mcpu=v1: later instruction sets spill 32-bit registers, which old verifiers reject (stack.bpf.h).
  compiled = custom_target(name + '_bpf', input: source[0], output: name + '.bpf.o', depfile: name + '.bpf.d',
    command: [clang_bpf, '-target', 'bpf', '-std=gnu23', '-O2', '-g', '-Wall', '-Wextra', '-Werror', '-I' + bpf_headers,
              '-mcpu=v1', '-I' + meson.project_source_root(), source[1],
              '-MD', '-MF', '@DEPFILE@', '-MT', '@OUTPUT@', '-c', '@INPUT@', '-o', '@OUTPUT@'])
  steer_built_in += custom_target(name + '_built_in', input: compiled, output: function + '.cc',
    command: [find_program('embed.py'), '@INPUT@', '@OUTPUT@', function])
endforeach

# What the agent's side needs, too: no libbpf.
steer_protocol_lib = static_library('steer_protocol', 'protocol.cc', '../process/memory_file.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, shared_pch])
steer_protocol = declare_dependency(link_with: steer_protocol_lib, include_directories: root, dependencies: [base])

steer_lib = static_library('steer', 'backend.cc', 'bpf/bpf_object.cc', 'capture.cc', 'capture_list.cc', 'bpf/capture_programs.cc', 'capture_verbs.cc', 'capture_watch.cc',
  'checks.cc', 'bpf/egress_guard.cc', 'egress_watch.cc', 'bpf/exposure_guard.cc', 'network_key.cc',
  'bpf/capture_hosts.cc', 'bpf/cgroup_guard.cc', 'bpf/sender_hooks.cc', 'cgroup_recorder.cc',
  'bpf/client_hooks.cc', 'client_route.cc', 'bpf/namespace_steering.cc', 'loopback_address.cc', 'nft/netlink.cc', 'nft/nft_egress.cc', 'nft/nft_exposure.cc', 'saved_state.cc', 'unit_hooks.cc',
  'nft/nft_capture.cc', 'nft/nft_table.cc', 'nft/nftables.cc', 'service.cc', 'bpf/sk_lookup.cc', 'trouble.cc',
  'bpf/dial_hook.cc', 'direct_counter.cc', 'open_bypasses.cc', 'run_rules.cc', 'nft/nft_outsiders.cc', steer_built_in,
  cpp_pch: pch, dependencies: [agent, base, cli, net, libbpf, steer_protocol, shared_pch], kwargs: cold)
steer = declare_dependency(link_with: steer_lib, include_directories: root, dependencies: [agent, base, cli, net, libbpf, steer_protocol])

meshd_steer = executable('meshd-steer', 'main.cc', '../process/notify.cc', dependencies: [base, cli, crash_handler, steer, shared_pch],
  include_directories: root, implicit_include_directories: false, install: true, install_dir: get_option('sbindir'))
