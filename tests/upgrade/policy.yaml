# One configuration entry of each kind, and each form of intention, as release 0.1 accepts them.
- {kind: proxy-defaults, name: global, meta: {owner: platform}}
- {kind: service-defaults, name: shop, protocol: http}
- kind: service-resolver
  name: shop
  subsets: {v1: {filter: Service.Meta.version == 1}, v2: {filter: Service.Meta.version == 2}}
- kind: service-splitter
  name: shop
  splits: [{weight: 90, service_subset: v1}, {weight: 10, service_subset: v2}]
- kind: service-router
  name: shop
  routes: [{match: {http: {path_prefix: /next/}}, destination: {service_subset: v2, num_retries: 2}}]
- kind: jwt-provider
  name: sso
  issuer: sso
  json_web_key_set: {local: {filename: /etc/meshd/sso.jwks}}
- kind: ingress-gateway
  name: edge
  listeners: [{port: 8443, protocol: http, services: [{name: shop, hosts: [shop.example.com]}]}]
- kind: api-gateway
  name: front
  listeners: [{name: http, port: 8081, protocol: http}, {name: tcp, port: 15432, protocol: tcp}]
- {kind: http-route, name: shop, parents: [{name: front}], rules: [{services: [{name: shop}]}]}
- {kind: tcp-route, name: db, parents: [{name: front}], services: [{name: db}]}
- kind: service-intentions
  name: shop
  sources:
    - {name: edge, action: allow, description: from outside}
    - {name: batch, action: audit}
    - {name: "*", action: deny}
    - name: admin
      permissions:
        - {action: deny, http: {path_prefix: /internal/}}
        - {action: allow, http: {methods: [GET]}, jwt: {providers: [{name: sso}]}}
