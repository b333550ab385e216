shared_pch = []
unit_test_pch = []
if not get_option('quick')
  subdir_done()
endif

# clang rejects the header in a unit whose language options differ from these.
pch_command = [cpp.cmd_array(), get_option('cpp_args'), cpp_standard, '-pthread', '-D_FILE_OFFSET_BITS=64', '-D_GLIBCXX_ASSERTIONS',
  clang_pch_args, get_option('b_sanitize') == 'thread' ? '-fsanitize=thread' : [],
  get_option('dcheck') ? '-DMESH_DCHECK' : [], get_option('b_staticpic') ? '-fPIC' : [], '-I@SOURCE_ROOT@',
  '-MD', '-MQ', '@OUTPUT@', '-MF', '@DEPFILE@', '-o', '@OUTPUT@', '-x', 'c++-header', '-c', '@INPUT@']
foreach name, exceptions : {'shared_pch': '-fno-exceptions', 'unit_test_pch': '-fexceptions'}
  compiled = custom_target(name, input: 'shared.h', output: name + '.pch', depfile: name + '.d',
    command: pch_command + exceptions)
  set_variable(name, declare_dependency(sources: compiled, dependencies: threads,
    compile_args: ['-include-pch', 'daemon/pch' / name + '.pch', get_option('b_staticpic') ? '-fPIC' : []]))
endforeach
