agent_dns_lib = static_library('agent_dns',
  'container_recursion.cc',
  'dual_stack.cc',
  'resolver_senders.cc',
  'reverse_index.cc',
  'site_lookups.cc',
  'catalog_zone_instances.cc',
  'alias.cc', 'answer.cc', 'catalog_zone.cc', 'catalog_zone_peers.cc', 'forwarder.cc', 'locate.cc', 'message.cc', 'name.cc', 'relay.cc', 'reply_cache.cc', 'resolve.cc',
  'resolve_service.cc', 'server.cc', 'server_lookups.cc', 'settings.cc', 'tcp_session.cc', 'writer.cc',
  include_directories: root, override_options: together, implicit_include_directories: false, cpp_pch: pch, dependencies: [agent, base, model, net, shared_pch])
agent_dns = declare_dependency(link_with: agent_dns_lib, include_directories: root, dependencies: [agent, base, model, net])
