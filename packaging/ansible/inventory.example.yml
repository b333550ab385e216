all:
  vars:
    meshd_package_dir: /srv/packages/meshd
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
            - {name: web, port: 8080}
