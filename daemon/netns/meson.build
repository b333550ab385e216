meshd_netns = executable('meshd-netns', 'attachment.cc', 'engine.cc', 'helper.cc', 'main.cc', 'publisher.cc',
  '../process/memory_file.cc', '../process/notify.cc',
  dependencies: steer, override_options: together, cpp_pch: '../../base/pch/pch.h',
  include_directories: root, implicit_include_directories: false, install: true, install_dir: get_option('sbindir'))
