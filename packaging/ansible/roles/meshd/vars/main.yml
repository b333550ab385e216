meshd_packages: "{{ ['meshctl', 'meshd'] + (['meshd-server'] if meshd_server | bool else []) }}"
meshd_unit: "{{ 'meshd-server' if meshd_server | bool else 'meshd' }}.service"
meshd_data_dir: "{{ meshd_config.data_dir | default('/var/lib/meshd') }}"
# Check mode does not write the repository's files, so the package manager cannot find the packages yet.
meshd_from_repository: >-
  {{ not meshd_package_dir and not (ansible_check_mode and meshd_repository_files | default({}) is changed) }}

meshd_format: "{{ meshd_platform.stdout_lines[0] }}"
meshd_formats:
  deb:
    suffix: "_*_{{ meshd_platform.stdout_lines[1] }}.deb"
    query: [dpkg-query, --show, "--showformat=${db:Status-Status} "]
    install: apt-get update && apt-get install --yes --no-remove -o DPkg::Lock::Timeout=120 ./*.deb
    changed: Setting up
    key_file: /etc/apt/keyrings/meshd.asc
    source_file: /etc/apt/sources.list.d/meshd.sources
  rpm:
    suffix: "-[0-9]*.{{ meshd_platform.stdout_lines[1] }}.rpm"
    query: [rpm, --query, "--queryformat=installed "]
    # The first command rejects a downgrade, as apt-get does.
    install: rpm --upgrade --test --nodeps --replacepkgs ./*.rpm && dnf install --assumeyes ./*.rpm
    changed: Transaction Summary
    key_file: /etc/pki/rpm-gpg/meshd.asc
    source_file: /etc/yum.repos.d/meshd.repo
