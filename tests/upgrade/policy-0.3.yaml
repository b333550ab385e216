# The entries and fields that release 0.3 added. dataset_0_3.py writes those that contain keys or addresses.
- kind: proxy-defaults
  name: global
  meta: {owner: platform}
  config:
    max_inbound_connections: 5000
    local_connect_timeout_ms: 9000
    local_request_timeout_ms: 3600000
    local_idle_timeout_ms: 1800000
    max_request_headers_kb: 96
    opaque_key: [reads, back]
- kind: service-defaults
  name: pets
  protocol: http
  transparent_proxy: {dialed_directly: true}
  max_inbound_connections: 100
  local_connect_timeout_ms: 8000
  local_request_timeout_ms: 60000
  max_request_headers_kb: 32
  upstream_config: {defaults: {connect_timeout_ms: 7000}}
- {kind: service-defaults, name: trial, protocol: http}
- kind: service-resolver
  name: trial
  subsets: {v1: {filter: Service.Meta.version == 1}, v2: {filter: Service.Meta.version == 2}}
- kind: service-splitter
  name: trial
  splits: [{weight: 100, service_subset: v1}, {weight: 0, service_subset: v2}]
  canary: {service_subset: v2, steps: [5, 100], interval: 1m, min_requests: 100}
- kind: service-router
  name: trial
  routes: [{destination: {cors: {allow_origins: ["*"]}, compression: {}, max_request_bytes: 4096}}]
- kind: ingress-gateway
  name: limited
  tls: {enabled: true, tls_max_version: TLSv1_2, cipher_suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256]}
  defaults:
    max_connections: 11
    max_pending_requests: 12
    max_concurrent_requests: 13
    passive_health_check: {max_failures: 14}
  listeners:
    - {port: 8444, protocol: http, services: [{name: "*"}]}
    - port: 8445
      protocol: http
      services:
        - name: pets
          hosts: ["pets.test:8445"]
          max_connections: 21
          max_pending_requests: 22
          max_concurrent_requests: 23
          passive_health_check: {max_failures: 24}
- kind: api-gateway
  name: strict
  listeners:
    - name: https
      port: 8446
      protocol: http
      tls: {min_version: TLSv1_3, certificates: [{kind: inline-certificate, name: shop}, {name: other}]}
      client_limits:
        max_connections: 31
        connections_per_second: 32
        connections_max_burst: 33
        requests_per_second: 34
        requests_max_burst: 35
- {kind: openapi, name: pets, file: openapi.yaml}
- kind: http-route
  name: waiting
  parents: [absent]
  rules:
    - services: [pets]
      filters:
        openapi: {name: pets, mode: audit, base_path: /v2, max_body_bytes: 2048, allow_encoded_slashes: true}
- kind: http-route
  name: pets
  parents: [public]
  rules:
    - matches: [{path: {match: prefix, value: /old/}}]
      filters: {request_redirect: {status_code: 308, prefix_rewrite: /v1/}}
    - {matches: [{path: {match: prefix, value: /account}}], filters: {login: corp}, services: [pets]}
    - matches: [{path: {match: prefix, value: /v1/}}]
      services: [pets]
      filters:
        openapi: pets
        api_key: {provider: partners, strip_key: true}
        max_request_bytes: 8192
        compression: {content_types: [text/*], min_bytes: 512}
        cors:
          allow_origins: ["https://*.shop.test"]
          allow_methods: [PUT]
          allow_headers: [x-api-key]
          expose_headers: [x-client]
          allow_credentials: true
          max_age: 1h
      response_filters: {headers: [{set: {x-client: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% 100%%"}}]}
