# The entries and fields that release 0.2 added. dataset_0_2.py writes the inline certificate.
- kind: mesh
  name: mesh
  http: {sanitize_x_forwarded_client_cert: true}
  tls: {incoming: {tls_min_version: TLSv1_3}}
- {kind: terminating-gateway, name: egress, services: [{name: mainframe}]}
- kind: api-gateway
  name: secure
  listeners:
    - {name: https, port: 9443, protocol: http, tls: {certificates: [{kind: inline-certificate, name: shop}]}}
- kind: jwt-provider
  name: private
  json_web_key_set:
    remote:
      uri: https://localhost/keys
      jwks_cluster: {tls_certificates: {trusted_ca: {filename: /etc/meshd/issuer.pem}}}
- {kind: sameness-group, name: prod, include_local: true, members: [{peer: west}]}
- kind: exported-services
  name: default
  services:
    - {name: registered, consumers: [{peer: west}]}
    - {name: web, consumers: [{sameness_group: prod}]}
- {kind: service-resolver, name: standby, failover: {"*": {targets: [{peer: west, service: remote}]}}}
- kind: service-intentions
  name: open
  sources:
    - {name: "node/*", action: allow}
    - {name: batch, peer: west, action: deny}
    - {name: "*", sameness_group: prod, action: allow}
