services:
  - name: greeter
    port: 50051
    direct_port: 21000
    protocol: grpc
    check: {tcp: "127.0.0.1:50051", interval: 1s}
  - name: web
    library_mode: true
    process: {user: USER}
