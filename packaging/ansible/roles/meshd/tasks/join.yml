- name: Create a cluster
  when: inventory_hostname == meshd_control_host
  block:
    - name: Require meshd_bootstrap
      ansible.builtin.assert:
        that: meshd_bootstrap | bool
        fail_msg: >-
          {{ inventory_hostname }} is not in a mesh. Set meshd_bootstrap=true to create a cluster,
          or set meshd_control_host to a running server to join an existing one.

    - name: Initialize the first server
      ansible.builtin.shell: >-
        cd ~root && umask 077 && meshctl cluster init --json --default {{ meshd_default_action | quote }}
        >>{{ meshd_bootstrap_file | quote }}
      changed_when: true

- name: Join the cluster
  when: inventory_hostname != meshd_control_host
  block:
    - name: Issue a single-use join token
      ansible.builtin.command:
        argv: >-
          {{ ['meshctl', 'token', 'join', '--life', '1h', '--description', 'Ansible: ' ~ inventory_hostname]
             + (['--server'] if meshd_server | bool else [])
             + (['--services', meshd_allowed_services | join(',')] if meshd_allowed_services else []) }}
      delegate_to: "{{ meshd_control_host }}"
      register: meshd_token
      changed_when: true
      failed_when: false
      no_log: true

    - name: Join with the token
      ansible.builtin.command:
        cmd: meshctl join --token-file -
        stdin: "{{ meshd_token.stdout }}"
      register: meshd_join
      when: meshd_token.rc == 0
      changed_when: true
      failed_when: false
      no_log: true

    # no_log hides errors along with the token.
    - name: Report a failed join
      ansible.builtin.fail:
        msg: "{{ meshd_join.stderr | default(meshd_token.stderr) }}"
      when: meshd_token.rc != 0 or meshd_join.rc != 0

- name: Wait until the new server votes
  ansible.builtin.import_tasks: check_cluster.yml
  when: meshd_server | bool
