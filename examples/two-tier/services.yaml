services:
  - name: web
    port: 8080
    protocol: http
    upstreams:
      - {name: api, bind: "127.0.0.1:9080"}
  - name: api
    port: 8081
    protocol: http
    checks:
      - {http: "http://127.0.0.1:8081/health", interval: 1s}
