- name: Require the repository's public key
  ansible.builtin.assert:
    that:
      - meshd_repository_key | length > 0
      - "'BEGIN PGP PUBLIC KEY BLOCK' in lookup('file', meshd_repository_key)"
      - "'PRIVATE KEY' not in lookup('file', meshd_repository_key)"
    fail_msg: >-
      meshd_repository_key is '{{ meshd_repository_key }}'. Set it to the path of the repository's
      ASCII-armored public key, meshd-key.asc, on the control node.
    quiet: true

- name: Create the folder for the key
  ansible.builtin.file:
    path: "{{ meshd_formats[meshd_format].key_file | dirname }}"
    state: directory
    mode: "0755"

- name: Write the repository's key and address
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "{{ item.path }}"
    mode: "0644"
  loop:
    - path: "{{ meshd_formats[meshd_format].key_file }}"
      content: "{{ lookup('file', meshd_repository_key, rstrip=false) }}"
    - path: "{{ meshd_formats[meshd_format].source_file }}"
      content: "{{ lookup('template', meshd_format ~ '-source.j2') }}"
  loop_control:
    label: "{{ item.path }}"
  register: meshd_repository_files
