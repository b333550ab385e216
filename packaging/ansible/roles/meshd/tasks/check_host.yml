- name: Check the servers
  ansible.builtin.import_tasks: check_cluster.yml

- name: Check the host
  ansible.builtin.shell: "{{ item }}"
  loop: "{{ ['meshctl doctor', meshd_health_command] | select | list }}"
  register: meshd_health
  until: meshd_health.rc == 0
  retries: "{{ meshd_health_retries }}"
  delay: 2
  changed_when: false
  check_mode: false
