meshd_packages: "{{ ['meshctl', 'meshd'] + (['meshd-server'] if meshd_server | bool else []) }}"
meshd_unit: "{{ 'meshd-server' if meshd_server | bool else 'meshd' }}.service"
meshd_data_dir: "{{ meshd_config.data_dir | default('/var/lib/meshd') }}"
