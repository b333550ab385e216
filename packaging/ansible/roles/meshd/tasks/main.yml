- name: Detect the package manager
  ansible.builtin.import_tasks: platform.yml

- name: Add the package repository
  ansible.builtin.include_tasks: repository.yml
  when: meshd_repository_url | length > 0

- name: Look for the packages
  ansible.builtin.command:
    argv: "{{ meshd_formats[meshd_format].query + meshd_packages }}"
  register: meshd_installed
  changed_when: false
  failed_when: false
  check_mode: false

- name: Install the packages
  ansible.builtin.include_tasks: install.yml
  when: meshd_installed.stdout.split() != ['installed'] * meshd_packages | length

- name: Look for the host's identity
  ansible.builtin.stat:
    path: "{{ meshd_data_dir }}/node.crt"  # absent after an interrupted join
  register: meshd_identity

- name: Configure the host
  ansible.builtin.import_tasks: configure.yml

- name: Join the mesh
  ansible.builtin.include_tasks: join.yml
  when: not meshd_identity.stat.exists and not ansible_check_mode

- name: Start and enable the daemon
  ansible.builtin.systemd:
    name: "{{ meshd_unit }}"
    state: started
    enabled: true
  when: meshd_identity.stat.exists

# An empty list leaves the host's list alone, so that the role never widens it by default.
- name: Apply meshd_allowed_services
  ansible.builtin.include_tasks: allowed_services.yml
  when: meshd_allowed_services | length > 0 and (meshd_identity.stat.exists or not ansible_check_mode)

- name: Resolve mesh names
  ansible.builtin.command: meshctl dns enable --yes --json
  register: meshd_resolver
  changed_when: meshd_resolver.rc == 0 and (meshd_resolver.stdout | from_json).Changed | length > 0
  when: meshd_dns | bool
