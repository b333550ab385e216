config_reference = executable('config_reference', 'config_reference.cc',
  include_directories: root, implicit_include_directories: false, dependencies: [model, shared_pch])
test('docs_configuration', config_reference, args: files('../../docs/reference/configuration.md'))
test('docs_schemas', find_program('schemas.py'), args: field_tables)
test('docs_schema_examples', requires, args: ['pip', '--', files('schemas_test.py')])
