# Installs, configures and joins hosts. It never upgrades a host; use upgrade.yml for that.
- name: Set up the servers
  hosts: meshd_servers
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  roles: [meshd]

- name: Set up the agents
  hosts: meshd_agents:!meshd_servers
  become: true
  gather_facts: false
  roles: [meshd]
