gossip_lib = static_library('gossip',
  'coordinate.cc', 'core.cc', 'envelope.cc', 'exchange.cc', 'keyring.cc', 'message.cc', 'node.cc', 'packets.cc', 'places.cc', 'probe.cc',
  'probe_order.cc', 'rumor_queue.cc', 'rumors.cc', 'suspect.cc', 'suspicion.cc', 'types.cc', 'user_event.cc', 'user_events.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [base, shared_pch])
gossip = declare_dependency(link_with: gossip_lib, include_directories: root, dependencies: [base])

# The only part that includes net/.
gossip_driver_lib = static_library('gossip_driver',
  'driver.cc', 'driver_key.cc', 'driver_query.cc', 'driver_streams.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [gossip, net, shared_pch])
gossip_driver = declare_dependency(link_with: gossip_driver_lib, include_directories: root, dependencies: [gossip, net])
