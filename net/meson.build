# llhttp: the system's library where there is one (Debian 13), else the C sources of Debian 12's node-llhttp. In 8.1, strict mode
# is a switch of the compilation, for the library and for whoever includes its header.
llhttp = dependency('libllhttp', version: '>=9.2.1', required: false)
if not llhttp.found()
  fs = import('fs')
  llhttp_dir = get_option('llhttp_dir')
  if not fs.is_file(llhttp_dir / 'llhttp.c')
    error('no llhttp: install node-llhttp or libllhttp-dev, or set -Dllhttp_dir to the folder of llhttp.c (now: ' + llhttp_dir + ')')
  endif
  llhttp_include = get_option('llhttp_include_dir')
  if not fs.is_file(llhttp_include / 'llhttp.h')
    error('no llhttp.h in -Dllhttp_include_dir=' + llhttp_include)
  endif
  llhttp_args = ['-isystem', llhttp_include, '-DLLHTTP_STRICT_MODE=1']
  llhttp_lib = static_library('llhttp', llhttp_dir / 'llhttp.c', llhttp_dir / 'http.c', llhttp_dir / 'api.c',
    c_args: llhttp_args + ['-w', '-O3'], implicit_include_directories: false)
  llhttp = declare_dependency(link_with: llhttp_lib, compile_args: llhttp_args)
endif

subdir('mbedtls')

# AES-GCM for bytes: libipsec-mb where the machine's architecture has it, else nettle (net/crypto/gcm.h).
net_args = []
net_crypto = [nettle, dependency('hogweed'), dependency('gmp')]
if host_machine.cpu_family() == 'x86_64'
  net_crypto += cpp.find_library('IPSec_MB')
  net_args += '-DMESH_HAVE_IPSEC_MB'
endif

crypto_sources = files('crypto/crypto.cc', 'crypto/digest.cc', 'crypto/gcm.cc', 'crypto/gcm_ipsec_mb.cc', 'crypto/gcm_nettle.cc', 'crypto/key_set.cc', 'crypto/mbedtls.cc', 'crypto/p256.cc', 'crypto/passphrase_key.cc', 'crypto/signature.cc',
  'tls/alert.cc', 'tls/certificate.cc', 'tls/client_hello.cc', 'tls/handshake_schedule.cc', 'tls/identity.cc', 'tls/key_export.cc', 'crypto/es256.cc', 'tls/record.cc', 'tls/session.cc',
  'crypto/chacha20.cc', 'crypto/file_formats.cc', 'crypto/pem.cc', 'crypto/psa_driver.cc', 'crypto/rsa_sign.cc',
  'tls/algorithms.cc', 'tls/key_schedule.cc', 'tls/name_constraints.cc', 'tls/version.cc',
  'tls/acme.cc', 'tls/dial.cc', 'tls/signer.cc', 'tls/given_authority.cc', 'tls/system_roots.cc', 'tls/tickets.cc', 'tls/tls_objects.cc', 'tls/tls_stream.cc')

net_dependencies = [base, libuv, liburing, llhttp, nghttp2, dependency('zlib')] + net_crypto
net_kwargs = {'include_directories': root, 'implicit_include_directories': false, 'override_options': together,
  'cpp_pch': pch, 'cpp_args': net_args + profile_args, 'dependencies': net_dependencies + [shared_pch]}
# A separate unit, because the simulator links its own loop instead.
net_loop_lib = static_library('net_loop', 'loop/loop.cc', 'loop/timer_uv.cc', 'loop/tsan_close.cc', kwargs: net_kwargs)
# Likewise, because the proxy's simulation links its own handshake.
net_handshake_lib = static_library('net_handshake', 'tls/handshake.cc', 'tls/handshake_pool.cc', kwargs: net_kwargs)
net_crypto_lib = static_library('net_crypto', crypto_sources,
  kwargs: net_kwargs + {'dependencies': net_dependencies + [mbedtls], 'override_options': always_optimized, 'cpp_pch': base_pch})
net_lib = static_library('net',
  'address.cc', 'host/cgroup_tree.cc', 'socket/connect.cc', 'http/document_fetch.cc', 'http/forward_proxy.cc', 'http/gunzip.cc', 'http/gzip.cc', 'http/gzip_streams.cc',
  'tar.cc', 'socket/handed_stream.cc', 'ip_network.cc', 'socket/kept_sockets.cc', 'socket/listener.cc',
  'socket/client_address.cc', 'socket/port_probe.cc', 'socket/handshake_probe.cc', 'socket/namespace_sockets.cc', 'host/original_destination.cc', 'host/own_address.cc', 'host/port_owner.cc', 'socket/reach.cc', 'loop/readable.cc', 'host/resolv_conf.cc', 'host/resolv_source.cc', 'socket/resolver.cc',
  'rpc/rpc.cc', 'rpc/rpc_dial.cc', 'rpc/rpc_grpc.cc', 'rpc/rpc_half.cc', 'rpc/rpc_http2_channel.cc', 'rpc/rpc_http2_listener.cc', 'rpc/rpc_local.cc',
  'rpc/rpc_bridge.cc', 'rpc/rpc_metrics.cc', 'rpc/rpc_redial.cc', 'rpc/rpc_tls.cc',
  'loop/send_batch.cc', 'loop/signal.cc', 'socket/socket_access.cc', 'socket/unix_listener.cc', 'host/run_scopes.cc', 'host/sender_records.cc', 'host/socket_owner.cc', 'host/sock_diag.cc', 'host/netlink_error.cc', 'host/socket_processes.cc', 'socket/sockets.cc', 'socket/stream.cc', 'socket/stream_share.cc', 'socket/silence_watch.cc', 'socket/tcp_limits.cc',
  'socket/tcp_path.cc', 'socket/packet_socket.cc', 'loop/sweep.cc', 'loop/timer.cc', 'loop/timer_wheel.cc', 'loop/work_queue.cc', 'loop/worker_pool.cc', 'socket/udp.cc', 'socket/wildcard_udp.cc', 'socket/flow_socket.cc', 'url.cc',
  'http/redirect.cc',
  'oidc/discovery.cc', 'oidc/fetch.cc', 'oidc/id_token.cc', 'oidc/requests.cc', 'oidc/responses.cc',
  kwargs: net_kwargs)
net_http_lib = static_library('net_http',
  'http/header_case.cc',
  'http/grpc_web.cc', 'http/headers.cc', 'http/http_any.cc', 'http/http1_client.cc', 'http/http1_server.cc', 'http/http1_stream.cc', 'http/http2.cc', 'http/keep_alive.cc', 'http/keep_alive_policy.cc', 'http/pool.cc', 'http/websocket.cc',
  kwargs: net_kwargs)
net_http_adapters_lib = static_library('net_http_adapters',
  'http/client.cc', 'http/clients.cc', 'http/exchange.cc', 'http/server.cc', 'http/server_connection.cc',
  kwargs: net_kwargs)
net_protocols_lib = static_library('net_protocols',
  'http1/header_list.cc', 'http1/message.cc', 'http1/parser.cc', 'http1/writer.cc',
  'http2/callbacks.cc', 'http2/flow_control.cc', 'http2/heartbeats.cc', 'http2/idle_state.cc', 'http2/input_windows.cc', 'http2/keepalive.cc',
  'http2/liveness.cc', 'http2/output.cc', 'http2/receive_window.cc', 'http2/response_check.cc', 'http2/sent_probes.cc', 'http2/session.cc',
  'http2/fast_path.cc', 'http2/whole_message.cc',
  kwargs: net_kwargs)
net = declare_dependency(link_with: [net_lib, net_http_adapters_lib, net_http_lib, net_protocols_lib, net_crypto_lib, net_handshake_lib, net_loop_lib],
  include_directories: root, dependencies: [base, libuv])
