- kind: service-resolver
  name: api
  default_subset: v1
  subsets:
    v1: {filter: Service.Meta.version == 1}
    v2: {filter: Service.Meta.version == 2}
- kind: service-router
  name: api
  routes:
    - match: {http: {header: [{name: x-canary, present: true}]}}
      destination: {service_subset: v2}
