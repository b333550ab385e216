# The entries and fields that release 0.4 added. dataset_0_4.py writes those that contain keys or addresses.
- kind: service-defaults
  name: guarded
  protocol: http
  preserve_client_ip: false
  max_request_bytes: 64
  openapi: pets
- kind: service-defaults
  name: files
  protocol: http
  preserve_client_ip: true
  openapi: {name: pets, mode: audit, multi_segment_parameters: [id]}
- kind: api-gateway
  name: shared
  listeners:
    - name: web
      port: 8447
      protocol: http
      delegations: [{hostname: ant.shop.test, service_prefix: ant-, providers: [partners]}]
# The owner of ant-api then deletes its resolver, which breaks the redirect.
- {kind: service-resolver, name: ant-api, subsets: {v1: {filter: Service.Meta.version == 1}}}
- {kind: service-resolver, name: dependent, redirect: {service: ant-api, service_subset: v1}}
