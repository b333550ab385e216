# Release 0.1 stores these two rules and never matches them.
- kind: service-intentions
  name: vault
  sources: [{name: "node/*", action: allow}, {name: "web-*", action: allow}]
