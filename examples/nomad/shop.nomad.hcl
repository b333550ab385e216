# An ordinary Consul Connect job: web calls api through an upstream.
job "shop" {
  group "api" {
    network {
      mode = "bridge"
    }
    service {
      name = "shop-api"
      port = "8080"
      connect {
        sidecar_service {}
      }
      check {
        type     = "http"
        path     = "/"
        expose   = true
        interval = "2s"
        timeout  = "2s"
      }
    }
    task "api" {
      driver = "docker"
      config {
        image = "busybox:1.36"
        args  = ["httpd", "-f", "-p", "127.0.0.1:8080", "-h", "/local"]
      }
      template {
        destination = "local/index.html"
        data        = "hello from api\n"
      }
    }
  }

  group "web" {
    network {
      mode = "bridge"
    }
    service {
      name = "shop-web"
      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "shop-api"
              local_bind_port  = 9080
            }
          }
        }
      }
    }
    task "web" {
      driver = "docker"
      config {
        image = "busybox:1.36"
        args  = ["sh", "-c", "while sleep 1; do wget -qO- http://127.0.0.1:9080/ 2>&1; done"]
      }
    }
  }
}
