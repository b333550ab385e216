services:
  - {name: api, port: 8081, protocol: http}
  - name: edge
    ingress:
      - {bind: "127.0.0.1:8000", service: api}
