- name: Write the configuration
  ansible.builtin.copy:
    content: "# Managed by Ansible.\n{{ meshd_config | to_nice_yaml(indent=2) }}"
    dest: /etc/meshd/meshd.yaml
    owner: root
    group: meshd
    mode: "0640"
    validate: meshctl validate %s --conf-dir /etc/meshd/conf.d
  diff: false  # it may contain tokens
  register: meshd_file

- name: Read the daemon's state
  ansible.builtin.command: systemctl show --property=ActiveState,StatusText {{ meshd_unit }}
  register: meshd_state
  changed_when: false
  check_mode: false

# Not a handler: a rejected reload must fail every run until its cause is fixed.
- name: Reload the configuration
  ansible.builtin.command: meshctl reload --json
  register: meshd_reload
  changed_when: true
  when:
    - "'ActiveState=active' in meshd_state.stdout_lines"
    - meshd_file is changed or 'reload was refused' in meshd_state.stdout

- name: Report changes that need a restart
  ansible.builtin.debug:
    msg: "Run 'meshctl restart' to apply: {{ (meshd_reload.stdout | from_json).RestartRequired | join(', ') }}"
  when: meshd_reload is not skipped and (meshd_reload.stdout | from_json).RestartRequired | length > 0
