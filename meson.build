project('meshd', 'cpp', 'c',
  version: '0.5.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: ['warning_level=2', 'buildtype=debugoptimized', 'b_pch=true', 'b_ndebug=false'])

cpp = meson.get_compiler('cpp')

# The arm64 packages use the newest cross compiler that conda-forge has.
gcc_min = meson.is_cross_build() ? 15 : 16
if cpp.version().version_compare('<@0@'.format(cpp.get_id() == 'clang' ? 22 : gcc_min))
  error('meshd needs GCC @0@ or clang 22, not @1@ @2@'.format(gcc_min, cpp.get_id(), cpp.version()))
endif
# The options cpp_std and c_std of Debian 12's meson do not know these standards.
cpp_standard = '-std=c++23'
add_project_arguments(cpp_standard, language: 'cpp')
add_project_arguments('-std=c23', language: 'c')

add_project_arguments(cpp.get_supported_arguments([
  '-Wconversion', '-Wshadow', '-Wnon-virtual-dtor', '-Woverloaded-virtual', '-Wimplicit-fallthrough',
  '-fno-omit-frame-pointer',
  '-Wno-sign-conversion',  # clang counts it to -Wconversion, GCC does not: one set of rules for both
]), language: 'cpp')
add_project_arguments('-D_FILE_OFFSET_BITS=64', language: ['c', 'cpp'])
# Errors are values, so unwinding code would only cost compile time. Targets that call yaml-cpp, CLI11 or
# doctest add -fexceptions.
add_project_arguments('-fno-exceptions', language: 'cpp')
# Where sources are compiled together GCC takes their file-local types for a header's. Of real headers tests/lint asks.
add_project_arguments(cpp.get_supported_arguments('-Wno-subobject-linkage'), language: 'cpp')
# Parsers index views into larger buffers, where the sanitizers cannot see an overrun.
add_project_arguments('-D_GLIBCXX_ASSERTIONS', language: 'cpp')
# A crash report has the build ID and addresses, which line tables resolve. The packages ship those separately.
add_project_link_arguments('-Wl,--build-id', language: 'cpp')
if not get_option('debug') and not get_option('quick')
  add_project_arguments('-g1', language: ['c', 'cpp'])
  add_project_link_arguments('-g1', language: 'cpp')
endif
if get_option('dcheck')
  add_project_arguments('-DMESH_DCHECK', language: 'cpp')
endif
if get_option('mutants')
  add_project_arguments('-DMESH_MUTANTS', language: 'cpp')
endif
if get_option('b_sanitize').contains('undefined')
  # A finding ends the program that has it. Code that does not go on after a finding is also half as dear to compile.
  add_project_arguments('-fno-sanitize-recover=undefined', language: ['c', 'cpp'])
  # What guards each access through a pointer takes a third of the compiler's time, and AddressSanitizer sees most of it.
  # Clang's build of the fuzz targets, which read foreign bytes, still looks at alignment.
  add_project_arguments('-fno-sanitize=null,object-size,pointer-overflow,vptr', language: ['c', 'cpp'])
  if cpp.get_id() == 'gcc'
    add_project_arguments('-fno-sanitize=alignment', language: ['c', 'cpp'])
  endif
endif
if get_option('b_sanitize') != 'none'
  # GCC follows variables through optimised code only for debuggers, and in sanitized code that is a third of its time.
  # Stack traces do not need it; to watch variables in gdb, build with -Doptimization=0 -Db_sanitize=none.
  add_project_arguments(cpp.get_supported_arguments('-fno-var-tracking'), language: 'cpp')
endif
if get_option('b_sanitize') == 'none' and get_option('optimization') not in ['0', 'plain']
  # Debian's compilers enable no hardening by default. tests/lint/hardening.sh checks the result.
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3', cpp.get_supported_arguments(
    '-fstack-protector-strong', '-fstack-clash-protection', '-fcf-protection', '-mbranch-protection=standard'), language: ['c', 'cpp'])
  # base/os/uninitialized.h exempts large buffers.
  add_project_arguments(cpp.get_supported_arguments('-ftrivial-auto-var-init=zero'), language: 'cpp')
  add_project_link_arguments('-Wl,-z,relro,-z,now', language: ['c', 'cpp'])
  # Static libraries are compiled with -fPIC, which otherwise keeps GCC from inlining their global functions.
  add_project_arguments(cpp.get_supported_arguments('-fno-semantic-interposition', '-fno-plt'), language: 'cpp')
  # A unity object holds a whole library, of which meshctl and the privileged meshd-steer need little.
  add_project_arguments('-ffunction-sections', '-fdata-sections', language: 'cpp')
  add_project_link_arguments('-Wl,--gc-sections', language: 'cpp')
endif
if get_option('fuzz')
  # Every object is instrumented; the fuzz targets alone link libFuzzer's main.
  add_project_arguments('-fsanitize=fuzzer-no-link', language: ['c', 'cpp'])
endif

if cpp.get_id() == 'gcc'
  # Who uses a precompiled header depends on all that is in it. Else the compiler cache hands out objects made with older headers.
  add_project_arguments('-fpch-deps', language: 'cpp')
endif
if cpp.get_id() == 'clang'
  # Precompiled headers have no times of files, so that the compiler cache may hand them out, but they name the checkout they were
  # made in: the name keeps another one from getting them.
  clang_pch_args = ['-Xclang', '-fno-pch-timestamp', '-fpch-instantiate-templates', '-DMESH_CHECKOUT="' + meson.project_source_root() + '"']
  add_project_arguments(clang_pch_args, language: 'cpp')
endif
if get_option('quick') and (cpp.get_id() != 'clang' or get_option('optimization') != '0' or get_option('b_sanitize') not in ['none', 'thread'])
  error('-Dquick=true needs CXX=clang++-22, -Doptimization=0 and no sanitizer other than ThreadSanitizer')
endif

threads = dependency('threads')
fmt = dependency('fmt')
liburing = dependency('liburing', version: '>=2.2')
libuv = dependency('libuv')
nettle = dependency('nettle')
nghttp2 = dependency('libnghttp2', version: '>=1.52')
# The limits on stream resets and CONTINUATION frames. Distributions backport them, so the version does not tell.
foreach function : ['nghttp2_option_set_stream_reset_rate_limit', 'nghttp2_option_set_max_continuations']
  if not cpp.has_header_symbol('nghttp2/nghttp2.h', function, dependencies: nghttp2)
    error('libnghttp2 lacks ' + function + ': install 1.61 or later, or 1.52.0-1+deb12u2 or later on Debian 12')
  endif
endforeach
rapidjson = dependency('RapidJSON', include_type: 'system')
re2 = dependency('re2', include_type: 'system')
yaml_cpp = dependency('yaml-cpp', include_type: 'system')
xxhash = dependency('libxxhash')
rocksdb = dependency('rocksdb', required: false, include_type: 'system')
if not rocksdb.found()
  rocksdb = cpp.find_library('rocksdb')
endif

root = include_directories('.')
base_pch = meson.project_source_root() / 'base/pch/pch.h'
pch = get_option('quick') ? [] : base_pch  # see daemon/pch
# Most compile time goes into the headers and templates that a folder's sources share, so they are compiled as one unit.
# File-local names must therefore be unique within a target.
together = get_option('batch') > 1 ? ['unity=on', 'unity_size=@0@'.format(get_option('batch'))] : []
# Cryptography, TLS records and the codecs in base.
always_optimized = together + (get_option('quick') ? ['optimization=1'] : [])

# Hot code runs for each request, query or write. Cold code does not, so it trades speed for compile time.
cold_args = []
if get_option('b_sanitize') == 'none' and get_option('optimization') in ['2', '3']
  cold_args = ['-Os']
  if cpp.get_id() == 'gcc'
    cold_args += ['-fno-expensive-optimizations', '-fno-gcse', '-fno-schedule-insns2', '-fno-thread-jumps', '-fno-tree-pre',
      '-fno-tree-pta', '-fno-tree-vrp']
  endif
elif get_option('b_sanitize').contains('address') and cpp.get_id() == 'gcc'
  cold_args = ['--param=asan-instrumentation-with-call-threshold=0']  # the same checks, as function calls
endif
# For the libraries that a proxied request runs through. Their profiles are stored beside their objects.
profile_args = []
if get_option('profile') == 'generate'
  profile_args = ['-fprofile-generate']
  add_project_link_arguments(profile_args, language: 'cpp')
elif get_option('profile') == 'use'
  # Threads race for the counters, and the training does not reach everything that users depend on.
  profile_args = ['-fprofile-use', '-fprofile-correction', '-fprofile-partial-training', '-flto']
  add_project_link_arguments('-flto=auto', language: 'cpp')
endif
hot = {'include_directories': root, 'implicit_include_directories': false, 'override_options': together}
cold = hot + {'cpp_args': cold_args}

subdir('daemon/pch')
subdir('base')
subdir('model')
subdir('net')
subdir('federation')
subdir('gossip')
subdir('raft')
subdir('storage')
subdir('server')
subdir('agent')
subdir('cli')
subdir('daemon')
subdir('packaging')
subdir('tests')
subdir('bench')
