# Defines the dependency `mbedtls`, for net_crypto_lib and its tests only. See README.md.
mbedtls_source = get_option('mbedtls')
if mbedtls_source == ''
  mbedtls_source = run_command('sh', '-c', 'printf %s "${MBEDTLS_SOURCE:-pinned}"', check: true).stdout()
endif

if mbedtls_source == 'system'
  mbedtls_libraries = []
  foreach name : ['mbedtls', 'mbedx509', 'mbedcrypto']
    mbedtls_libraries += dependency(name, version: ['>=3.6.7', '<4'], include_type: 'system')
  endforeach
  mbedtls = declare_dependency(dependencies: mbedtls_libraries)
  subdir_done()
endif

if mbedtls_source in ['pinned', 'newest', 'debian13']
  import('fs').read('pin.json')  # a new pin reconfigures the build
  mbedtls_step = run_command('python3', '-B', files('download.py'), mbedtls_source, check: false)
  if mbedtls_step.returncode() != 0
    error(mbedtls_step.stderr())
  elif mbedtls_step.stderr() != ''
    warning(mbedtls_step.stderr())
  endif
  mbedtls_source = mbedtls_step.stdout().strip()
elif not mbedtls_source.startswith('/')
  error('mbedtls must be pinned, newest, debian13, system or the absolute path of a tarball, not ' + mbedtls_source)
endif

# A change to the script reconfigures the build. The output is an option, or meson would also watch that folder.
mbedtls_step = run_command('python3', files('prepare.py'), '--source=' + mbedtls_source, '--output=' + meson.current_build_dir(),
  check: false)
if mbedtls_step.returncode() != 0
  error(mbedtls_step.stderr())
endif

mbedtls_args = ['-isystem', meson.current_build_dir() / 'source/include', '-DMBEDTLS_CONFIG_FILE=<net/mbedtls/config.h>']
# Always optimized, or handshakes would dominate the tests. Only the fuzzers instrument it.
mbedtls_lib = static_library('mbedtls', mbedtls_step.stdout().strip().split('\n'),
  c_args: mbedtls_args + ['-w', '-O2', '-ffunction-sections', '-fdata-sections', '-fno-sanitize=' + (get_option('fuzz') ? 'undefined' : 'all')],
  include_directories: root, implicit_include_directories: false, dependencies: [nettle, threads], override_options: ['unity=off'])
mbedtls = declare_dependency(link_with: mbedtls_lib,
  compile_args: mbedtls_args + (get_option('p256') == 'nettle' ? ['-DMESH_PSA_DRIVER'] : []))
