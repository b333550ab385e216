services:
  - name: postgres
    port: 5432
    check: {tcp: "127.0.0.1:5432", interval: 5s}
