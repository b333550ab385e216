meshd_netns = executable('meshd-netns', 'attachment.cc', 'engine.cc', 'engine_client.cc', 'helper.cc', 'image_records.cc',
  'main.cc', 'publisher.cc', 'start_watcher.cc', 'unlabelled.cc',
  '../process/memory_file.cc', '../process/notify.cc',
  dependencies: steer, override_options: together, cpp_pch: '../../base/pch/pch.h',
  include_directories: root, implicit_include_directories: false, install: true, install_dir: get_option('sbindir'))
