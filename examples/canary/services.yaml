services:
  - {name: api, id: api-v1, port: 8081, protocol: http, meta: {version: "1"}}
  - {name: api, id: api-v2, port: 8082, protocol: http, meta: {version: "2"}}
  - name: web
    upstreams:
      - {name: api, bind: "127.0.0.1:9080"}
