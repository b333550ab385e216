meshd_netns = executable('meshd-netns', 'attachment.cc', 'engine.cc', 'engine_client.cc', 'firewalls.cc', 'helper.cc', 'image_records.cc',
  'main.cc', 'nomad.cc', 'publisher.cc', 'request_socket.cc', 'start_watcher.cc', 'unlabelled.cc',
  '../process/descriptors.cc', '../process/notify.cc', '../process/reexec.cc',
  dependencies: [crash_handler, kubernetes, steer, shared_pch], cpp_pch: pch, install: true, install_dir: get_option('sbindir'), kwargs: cold)
