kind: service-intentions
name: api
sources:
  - name: edge
    permissions:
      - action: allow
        http: {path_prefix: /admin}
        jwt: {providers: [{name: example, verify_claims: [{path: [role], value: admin}]}]}
      - action: allow
        http: {path_prefix: /}
        jwt: {providers: [{name: example}]}
