- name: Read the host's allowed services
  ansible.builtin.slurp:
    src: "{{ meshd_data_dir }}/node.json"
  register: meshd_record

- name: Change the allowed services
  vars:
    meshd_member: "{{ meshd_record.content | b64decode | from_json }}"
  when: meshd_member.services | symmetric_difference(meshd_allowed_services) | length > 0
  block:
    # Fails if the host still runs a service that the new list excludes.
    - name: Store the new list on the servers
      ansible.builtin.command:
        argv: [meshctl, cluster, allowed-services, --json, "{{ meshd_member.node_id }}", "{{ meshd_allowed_services | join(',') }}"]
      delegate_to: "{{ meshd_control_host }}"
      register: meshd_allowed
      changed_when: meshd_allowed.rc == 0 and (meshd_allowed.stdout | from_json).Changed

    - name: Report the change in check mode
      ansible.builtin.debug:
        msg: "The allowed services would change from {{ meshd_member.services }} to {{ meshd_allowed_services }}"
      changed_when: true
      when: ansible_check_mode
