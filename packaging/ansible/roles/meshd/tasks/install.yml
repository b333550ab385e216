- name: Install from APT
  ansible.builtin.apt:
    name: "{{ meshd_packages | product(['=' ~ meshd_version if meshd_version else '']) | map('join') | list }}"
    state: "{{ 'present' if meshd_version else 'latest' }}"
    update_cache: true
  when: meshd_from_repository | bool and meshd_format == 'deb'

- name: Install from a dnf repository
  ansible.builtin.dnf:
    name: "{{ meshd_packages | product(['-' ~ meshd_version if meshd_version else '']) | map('join') | list }}"
    state: "{{ 'present' if meshd_version else 'latest' }}"
    update_cache: true
  when: meshd_from_repository | bool and meshd_format == 'rpm'

- name: Install from package files
  when: meshd_package_dir | length > 0 and not ansible_check_mode
  vars:
    meshd_file_suffix: "{{ meshd_formats[meshd_format].suffix }}"
  block:
    - name: Require one file per package
      ansible.builtin.assert:
        that: query('fileglob', meshd_package_dir ~ '/' ~ item ~ meshd_file_suffix) | length == 1
        fail_msg: "{{ meshd_package_dir }} must contain exactly one {{ item }}{{ meshd_file_suffix }}"
        quiet: true
      loop: "{{ meshd_packages }}"

    - name: Create a staging folder
      ansible.builtin.tempfile:
        state: directory
      register: meshd_staging
      changed_when: false

    - name: Copy the packages
      ansible.builtin.copy:
        src: "{{ lookup('fileglob', meshd_package_dir ~ '/' ~ item ~ meshd_file_suffix) }}"
        dest: "{{ meshd_staging.path }}/{{ item }}.{{ meshd_format }}"
        mode: "0644"
      loop: "{{ meshd_packages }}"
      changed_when: false

    # The packages depend on each other's exact version, so they need a single transaction.
    - name: Install the package files
      ansible.builtin.shell:
        cmd: "{{ meshd_formats[meshd_format].install }}"
        chdir: "{{ meshd_staging.path }}"
      environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C}
      register: meshd_install
      changed_when: meshd_formats[meshd_format].changed in meshd_install.stdout
      ignore_errors: true

    - name: Remove the staging folder
      ansible.builtin.file:
        path: "{{ meshd_staging.path }}"
        state: absent
      changed_when: false

    # Not an `always` section, which some Ansible versions do not combine correctly with any_errors_fatal.
    - name: Stop if the installation failed
      ansible.builtin.fail:
        msg: "{{ meshd_install.stderr | default(meshd_install.msg) }}"
      when: meshd_install is failed
