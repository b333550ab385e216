meshd_netns = executable('meshd-netns', 'attachment.cc', 'engine.cc', 'engine_client.cc', 'helper.cc', 'image_records.cc',
  'main.cc', 'nomad.cc', 'publisher.cc', 'start_watcher.cc', 'unlabelled.cc',
  '../process/memory_file.cc', '../process/notify.cc',
  dependencies: steer, cpp_pch: '../../base/pch/pch.h', install: true, install_dir: get_option('sbindir'), kwargs: cold)
