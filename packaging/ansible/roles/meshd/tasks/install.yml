- name: Install from APT
  ansible.builtin.apt:
    name: "{{ meshd_packages | product(['=' ~ meshd_version if meshd_version else '']) | map('join') | list }}"
    state: "{{ 'present' if meshd_version else 'latest' }}"
    update_cache: true
  when: not meshd_package_dir

- name: Install from package files
  when: meshd_package_dir | length > 0 and not ansible_check_mode
  vars:
    meshd_file_suffix: "_*_{{ meshd_architecture.stdout }}.deb"
  block:
    - name: Read the host's architecture
      ansible.builtin.command: dpkg --print-architecture
      register: meshd_architecture
      changed_when: false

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
        dest: "{{ meshd_staging.path }}/{{ item }}.deb"
        mode: "0644"
      loop: "{{ meshd_packages }}"
      changed_when: false

    # The packages depend on each other's exact version, so they need a single transaction.
    - name: Install the package files
      ansible.builtin.shell:
        cmd: apt-get update && apt-get install --yes --no-remove -o DPkg::Lock::Timeout=120 ./*.deb
        chdir: "{{ meshd_staging.path }}"
      environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C}
      register: meshd_apt
      changed_when: "'Setting up' in meshd_apt.stdout"
      ignore_errors: true

    - name: Remove the staging folder
      ansible.builtin.file:
        path: "{{ meshd_staging.path }}"
        state: absent
      changed_when: false

    # Not an `always` section, which some Ansible versions do not combine correctly with any_errors_fatal.
    - name: Stop if the installation failed
      ansible.builtin.fail:
        msg: "{{ meshd_apt.stderr | default(meshd_apt.msg) }}"
      when: meshd_apt is failed
