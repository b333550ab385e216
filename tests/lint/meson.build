python = find_program('python3')
lint = files('lint.py')
foreach rule : ['layers', 'limits', 'calls', 'messages', 'texts', 'unity', 'patterns', 'docs', 'releases', 'diagnosis', 'headers']
  test('lint_' + rule, python, args: [lint, '--cache', meson.current_build_dir() / 'headers', '--build', meson.project_build_root(), rule],
    suite: rule == 'headers' ? ['lint', 'full'] : ['lint', 'quick'], timeout: 600)
endforeach
test('lint_finds_bad_examples', python, args: files('test_lint.py'), suite: 'lint', timeout: 120)
foreach linter : ['clang-format', 'clang-tidy', 'flake8', 'mypy', 'shellcheck']
  test('lint_' + linter, requires, args: [linter in ['flake8', 'mypy'] ? 'pip' : [], '--', files('standard.py'),
    '--build', meson.project_build_root(), linter,
    linter == 'clang-tidy' and get_option('b_sanitize') == 'none' ? '--changed' : []],
    suite: linter in ['clang-tidy', 'mypy'] ? 'lint' : ['lint', 'quick'], timeout: 600, priority: 2, env: {'GLIBC_TUNABLES': 'glibc.malloc.hugetlb=1'})  # fewer page faults
endforeach
test('lint_finds_planted_errors', requires, args: ['[lint]', 'pip', '--', files('test_standard.py')], suite: 'lint', timeout: 120)
same_sources = ['-Dui=' + (ui_enabled ? 'enabled' : 'disabled')]
foreach name : ['mbedtls', 'llhttp_dir', 'llhttp_include_dir']
  same_sources += '-D@0@=@1@'.format(name, get_option(name))
endforeach
test('release_is_hardened', requires, args: ['has:g++', '--', files('hardening.sh'), same_sources], suite: 'lint', timeout: 120)
