- name: Detect the package manager
  ansible.builtin.import_tasks: platform.yml

- name: Check health before the upgrade
  ansible.builtin.import_tasks: check_host.yml
  when: meshd_precheck | bool

- name: Add the package repository
  ansible.builtin.include_tasks: repository.yml
  when: meshd_repository_url | length > 0

# The package replaces the running daemon gracefully.
- name: Upgrade the packages
  ansible.builtin.import_tasks: install.yml

# If the new daemon cannot start, the old one keeps serving and would pass every health check.
- name: Check that the new daemon runs and stays up
  ansible.builtin.shell: |
    main_pid() { systemctl show --property=MainPID --value {{ meshd_unit }}; }
    fail() { echo "$1; see journalctl -u {{ meshd_unit }}" >&2; exit 1; }
    pid=$(main_pid)
    program=$(readlink "/proc/$pid/exe") || fail "the daemon is not running"
    [ "/proc/$pid/exe" -ef "$program" ] || fail "the previous version is still running"
    sleep {{ meshd_soak_seconds | int }}
    [ "$(main_pid)" = "$pid" ] || fail "the daemon exited after the upgrade"
  changed_when: false

- name: Wait until the host is usable
  ansible.builtin.command: meshctl wait
  changed_when: false

- name: Check health after the upgrade
  ansible.builtin.import_tasks: check_host.yml
