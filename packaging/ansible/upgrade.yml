# Upgrades the servers one at a time, then the agents. The first failed or unreachable host stops the run.
- name: Upgrade the servers
  hosts: meshd_servers
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Upgrade
      ansible.builtin.import_role: {name: meshd, tasks_from: upgrade}

- name: Upgrade the agents
  hosts: meshd_agents:!meshd_servers
  become: true
  gather_facts: false
  serial: [1, "{{ meshd_upgrade_batch | default(1) }}"]
  any_errors_fatal: true
  tasks:
    - name: Upgrade
      ansible.builtin.import_role: {name: meshd, tasks_from: upgrade}
