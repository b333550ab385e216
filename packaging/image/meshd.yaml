# The DaemonSet sets node and bind. Add other settings with the ConfigMap meshd, which is mounted as conf.d.
containers_only: true
data_dir: /var/lib/meshd-kubernetes/agent
