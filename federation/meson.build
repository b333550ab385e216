federation_lib = static_library('federation',
  'establish_relay.cc', 'gateway_dial.cc', 'gateway_listener.cc', 'gateway_metrics.cc', 'link.cc',
  'mesh_gateway.cc', 'peer_links.cc', 'peer_trust.cc', 'tunnel_dial.cc',
  'tunnel_header.cc', 'tunnel_set.cc',
  include_directories: root, override_options: together, implicit_include_directories: false,
  cpp_pch: pch, dependencies: [base, model, net, shared_pch])
# A separate unit, so that the simulator can link it without sockets.
link_schedule_lib = static_library('link_schedule', 'link_schedule.cc',
  include_directories: root, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, model, shared_pch])
federation = declare_dependency(link_with: [federation_lib, link_schedule_lib], include_directories: root,
  dependencies: [base, model, net])
