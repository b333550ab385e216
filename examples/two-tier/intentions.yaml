kind: service-intentions
name: api
sources:
  - name: web
    permissions:
      - {action: allow, http: {path_prefix: /products/, methods: [GET]}}
