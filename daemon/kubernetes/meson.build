kubernetes_lib = static_library('kubernetes', 'agent_supervisor.cc', 'api_client.cc', 'cluster_watch.cc', 'cni_install.cc',
  'cni_messages.cc', 'cni_plugin.cc', 'daemon_set.cc', 'node.cc', 'objects.cc', 'plan.cc', 'pods.cc', 'reflector.cc',
  cpp_pch: '../../base/pch/pch.h', dependencies: [agent, cli], kwargs: cold)
kubernetes = declare_dependency(link_with: kubernetes_lib, dependencies: [agent, cli])
