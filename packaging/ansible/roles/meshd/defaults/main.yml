# Folder on the control node with one version of the .deb or .rpm files. If empty, the hosts' repositories are used.
meshd_package_dir: ""
# URL of a repository that packaging/repository wrote, to add to each host. If empty, the role adds none.
meshd_repository_url: ""
# File on the control node with that repository's ASCII-armored public key. Hosts never download the key.
meshd_repository_key: ""
# Version to install from a repository, such as 0.1.0-1. If empty, the newest.
meshd_version: ""

# Contents of /etc/meshd/meshd.yaml. The role leaves /etc/meshd/conf.d alone.
meshd_config: {}
# Configure the host's resolver for mesh names.
meshd_dns: true

meshd_server: "{{ 'meshd_servers' in group_names }}"
# The server that issues join tokens and reports the cluster's health.
meshd_control_host: "{{ groups['meshd_servers'] | first }}"
# Create the cluster on meshd_control_host. Set it for the first run only, so that rebuilding that host
# cannot create a second cluster.
meshd_bootstrap: false
meshd_default_action: deny
# File on meshd_control_host that receives the management token, relative to root's home directory.
meshd_bootstrap_file: meshd-bootstrap.json
# Name patterns of the services that the host may register, or ['*'] for all. If empty, a new host may register
# all, and a member retains its list.
meshd_allowed_services: []

# Require a healthy host and cluster before upgrading. Turn it off to install a fix on a broken host.
meshd_precheck: true
# Seconds that an upgraded daemon must run without restarting.
meshd_soak_seconds: 10
# Extra shell command that must succeed on each host before and after its upgrade.
meshd_health_command: ""
# Attempts for each health check, two seconds apart.
meshd_health_retries: 30
# Raft entries by which a healthy server may trail the leader.
meshd_max_lag: 250
