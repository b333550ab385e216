service {
  name  = "web"
  id    = "web-1"
  port  = 8080
  tags  = ["v2", "traefik.http.routers.web.rule=Host(`shop.example`)"]
  token = "5ec2e700-0000-4000-8000-000000000002"
  meta  = { version = "2.1" }
  weights {
    passing = 10
    warning = 1
  }

  check {
    id       = "web-script"
    name     = "Script"
    interval = "200ms"
    args = ["/bin/sh", "-c", <<-EOT
      echo from a heredoc
      EOT
    ]
  }
  check {
    id     = "web-ttl"
    ttl    = "1h"
    status = "passing"
  }

  connect {
    sidecar_service {
      proxy {
        upstreams = [{ destination_name = "db", local_bind_port = 9191 }]
      }
    }
  }
}

services {
  name = "admin"
  port = 8081
  checks = [
    {
      http     = "http://127.0.0.1:1/health"
      method   = "POST"
      header   = { Content-Type = ["application/json"] }
      body     = "{\"deep\": true}"
      interval = "10s"
      timeout  = "1s"
    },
  ]
}

services {
  name = "metrics"
  port = 9100
}
