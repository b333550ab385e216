- name: Read the host's package format and architecture
  ansible.builtin.shell: |
    if [ -e /etc/debian_version ]; then
      echo deb && dpkg --print-architecture
    elif command -v dnf >/dev/null; then
      echo rpm && uname -m
    else
      echo "the meshd role needs a host with APT or dnf" >&2 && exit 1
    fi
  register: meshd_platform
  changed_when: false
  check_mode: false
