all:
  vars:
    meshd_package_dir: /srv/packages/meshd
    # To install from a signed repository, replace that line with these:
    # meshd_repository_url: https://packages.example.com/meshd
    # meshd_repository_key: /srv/packages/meshd-key.asc
  children:
    meshd_servers:
      hosts:
        server[1:3].example.com:
    meshd_agents:
      hosts:
        web[1:4].example.com:
      vars:
        meshd_allowed_services: [web]
        meshd_config:
          services:
            - name: web
              port: 8080
              check: {tcp: "127.0.0.1:8080"}
