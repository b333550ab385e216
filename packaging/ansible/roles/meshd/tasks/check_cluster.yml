- name: Wait until every server is a healthy voter
  ansible.builtin.command: meshctl cluster status --json
  delegate_to: "{{ meshd_control_host }}"
  register: meshd_cluster
  vars:
    servers: "{{ (meshd_cluster.stdout | from_json).Servers }}"
    # LastContact must be below three seconds.
    healthy_followers: >-
      {{ servers | selectattr('Role', 'eq', 'voter') | selectattr('Lag', 'le', meshd_max_lag | int)
         | selectattr('LastContact', 'string')
         | selectattr('LastContact', 'match', '([0-9.]+[nuµm]|[0-2]([.][0-9]+)?)s$') | list }}
  until:
    - meshd_cluster.rc == 0
    - servers | selectattr('Role', 'eq', 'leader') | list | length == 1
    - servers | selectattr('Trouble') | list | length == 0
    - healthy_followers | length == servers | length - 1
  retries: "{{ meshd_health_retries }}"
  delay: 2
  changed_when: false
  check_mode: false
