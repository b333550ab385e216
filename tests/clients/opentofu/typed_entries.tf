# The provider's resources for single kinds of configuration entries. Some blocks and values are present only
# because it always reads them back, from Consul too.
resource "consul_config_entry_service_defaults" "minimal" {
  name     = "api"
  protocol = "http"
  expose {}
  mesh_gateway { mode = "" }
  transparent_proxy {
    outbound_listener_port = 0
    dialed_directly        = false
  }
}

resource "consul_config_entry_service_defaults" "full" {
  name                        = "web"
  protocol                    = "http"
  meta                        = { owner = var.updated ? "platform" : "shop" }
  mode                        = "transparent"
  mutual_tls_mode             = "strict"
  balance_inbound_connections = "exact_balance"
  max_inbound_connections     = var.updated ? 200 : 100
  local_connect_timeout_ms    = 2000
  local_request_timeout_ms    = 30000
  mesh_gateway { mode = "local" }
  expose { checks = false }
  transparent_proxy {
    outbound_listener_port = 15001
    dialed_directly        = var.updated
  }
  upstream_config {
    defaults {
      connect_timeout_ms = 1500
      mesh_gateway { mode = "remote" }
      limits {
        max_connections         = 50
        max_pending_requests    = 60
        max_concurrent_requests = 70
      }
      passive_health_check {
        interval                  = "10s"
        max_failures              = 3
        enforcing_consecutive_5xx = 100
        max_ejection_percent      = 10
        base_ejection_time        = "30s"
      }
    }
    overrides {
      name                         = "db"
      protocol                     = "tcp"
      balance_outbound_connections = "exact_balance"
      mesh_gateway { mode = "none" }
      limits {
        max_connections         = 10
        max_pending_requests    = 20
        max_concurrent_requests = var.updated ? 40 : 30
      }
      passive_health_check {
        interval                  = "1m0s"
        max_failures              = 5
        enforcing_consecutive_5xx = 100
        max_ejection_percent      = 50
        base_ejection_time        = "2m0s"
      }
    }
  }
}

resource "consul_config_entry_service_resolver" "minimal" {
  name            = "legacy"
  connect_timeout = "0s"
  request_timeout = "0s"
  redirect { service = consul_config_entry_service_defaults.minimal.name }
}

resource "consul_config_entry_service_resolver" "full" {
  name            = consul_config_entry_service_defaults.full.name
  meta            = { owner = "shop" }
  connect_timeout = "5s"
  request_timeout = var.updated ? "1m0s" : "15s"
  default_subset  = "v1"
  subsets {
    name         = "v1"
    filter       = "Service.Meta.version == v1"
    only_passing = true
  }
  subsets {
    name         = "v2"
    filter       = "v2 in Service.Tags"
    only_passing = false
  }
  failover {
    subset_name = "v2"
    targets { service_subset = "v1" }
    targets { peer = "west" }
  }
  load_balancer {
    policy = "ring_hash"
    ring_hash_config {
      minimum_ring_size = 1024
      maximum_ring_size = 4096
    }
    hash_policies {
      field       = "header"
      field_value = "x-user"
      terminal    = true
    }
    hash_policies { source_ip = true }
  }
}

resource "consul_config_entry_service_splitter" "minimal" {
  name = consul_config_entry_service_defaults.minimal.name
  splits {
    weight  = 100
    service = "api"
  }
}

resource "consul_config_entry_service_splitter" "full" {
  name = consul_config_entry_service_resolver.full.name
  meta = { owner = "shop" }
  dynamic "splits" {
    for_each = var.updated ? { v1 = 50, v2 = 50 } : { v1 = 87.5, v2 = 12.5 }
    content {
      weight         = splits.value
      service        = "web"
      service_subset = splits.key
      request_headers {
        set    = { x-version = splits.key }
        remove = ["x-debug"]
      }
      response_headers { add = { X-Served-By = splits.key } }
    }
  }
}

resource "consul_config_entry_service_router" "minimal" {
  name = consul_config_entry_service_defaults.minimal.name
}

resource "consul_config_entry_service_router" "full" {
  name = consul_config_entry_service_splitter.full.name
  meta = { owner = "shop" }
  routes {
    match {
      http {
        path_prefix = "/api/"
        methods     = ["POST", "GET"]
        header {
          name   = "X-Debug"
          exact  = "1"
          invert = true
        }
        query_param {
          name    = "beta"
          present = true
        }
      }
    }
    destination {
      service                  = consul_config_entry_service_defaults.minimal.name
      prefix_rewrite           = "/"
      request_timeout          = "10s"
      idle_timeout             = "1m0s"
      num_retries              = var.updated ? 3 : 2
      retry_on_connect_failure = true
      retry_on                 = ["reset", "connect-failure"]
      retry_on_status_codes    = [503, 502]
      request_headers { add = { x-routed = "yes" } }
    }
  }
  routes {
    match {
      http { path_regex = "/v2/.*" }
    }
    destination { service_subset = "v2" }
  }
}

resource "consul_config_entry_service_intentions" "minimal" {
  name = "db"
  sources {
    name       = "web"
    action     = "allow"
    precedence = 9
  }
}

resource "consul_config_entry_service_intentions" "full" {
  name = consul_config_entry_service_defaults.full.name
  meta = { owner = "shop" }
  dynamic "sources" {
    for_each = var.updated ? ["c", "a", "e"] : ["d", "b", "a", "c"]
    content {
      name        = sources.value
      action      = "allow"
      description = "Calls from ${sources.value}"
      precedence  = 9
    }
  }
  sources {
    name       = "monitor"
    precedence = 9
    permissions {
      action = "allow"
      http {
        path_exact = "/health"
        methods    = ["HEAD", "GET"]
      }
    }
  }
  sources {
    name       = "*"
    action     = "deny"
    precedence = 8
  }
}
