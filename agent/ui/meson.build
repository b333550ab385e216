ui_enabled = get_option('ui').require(find_program('npm', native: true, required: false).found(),
  error_message: 'the web UI needs npm; install it or set -Dui=disabled').allowed()
ui_source = files('disabled.cc')
if ui_enabled
  ui_build = find_program('build.py', native: true)
  ui_bundle = custom_target('ui', output: ['ui_files.cc', 'ui-licenses.txt'], depfile: 'ui_files.d',
    command: [ui_build, 'bundle', '@OUTDIR@'])
  ui_source = ui_bundle[0]
endif
agent_ui = declare_dependency(link_with: static_library('agent_ui', ui_source,
  include_directories: root, implicit_include_directories: false, dependencies: [base, net]))
