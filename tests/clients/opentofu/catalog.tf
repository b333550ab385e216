resource "consul_node" "minimal" {
  name    = "office/appliance"
  address = "127.0.1.1"
}

resource "consul_node" "full" {
  name    = "DB-1.site.test"
  address = "db-1.site.test"
  meta    = var.updated ? { external-node = "true" } : { external-node = "true", external-probe = "true", rack = "" }
}

resource "consul_service" "minimal" {
  name = "printer"
  node = consul_node.minimal.name
}

resource "consul_service" "full" {
  name                = "Shop_DB"
  service_id          = "shop/db:1"
  node                = consul_node.full.name
  address             = var.updated ? "127.0.1.3" : "primary.site.test"
  port                = var.updated ? 5433 : 5432
  tags                = var.updated ? ["v2"] : ["v1", "primary", "traefik.enable=true"]
  meta                = { version = var.updated ? "16" : "15" }
  weights             = { passing = 10, warning = var.updated ? 0 : 2 }
  enable_tag_override = !var.updated

  check {
    check_id = "db:tcp"
    name     = "Accepts connections"
    status   = "passing"
    tcp      = "127.0.1.3:5432"
    interval = "10s"
    timeout  = "1s"
  }
  check {
    check_id                          = "db:http"
    name                              = "Replicates"
    notes                             = "Run by an external monitor"
    status                            = "passing"
    http                              = "https://127.0.1.3:8008/health"
    method                            = "PUT"
    tls_skip_verify                   = true
    interval                          = var.updated ? "1m30s" : "5s"
    timeout                           = "500ms"
    deregister_critical_service_after = "1h0m0s"
    header {
      name  = "x-probe"
      value = ["b", "a"]
    }
    header {
      name  = "Accept"
      value = ["text/plain"]
    }
  }
}

resource "consul_service" "on_an_agent" {
  name = "beside-the-agent"
  node = data.consul_agent_config.full.node_name
  port = 9000
}

resource "consul_agent_service" "minimal" {
  name = "cron"
}

resource "consul_agent_service" "full" {
  name    = "web"
  address = "127.0.1.4"
  port    = var.updated ? 8081 : 8080
  tags    = ["v2", "canary"]
}

resource "consul_catalog_entry" "minimal" {
  node    = "switch"
  address = "127.0.1.5"
}

resource "consul_catalog_entry" "full" {
  node    = "nas"
  address = "127.0.1.6"
  service {
    id      = "files-1"
    name    = "files"
    address = "127.0.1.7"
    port    = var.updated ? 2049 : 445
    tags    = ["nfs", "smb"]
  }
}

resource "consul_keys" "minimal" {
  key {
    path   = "empty"
    value  = ""
    delete = true
  }
}

resource "consul_keys" "full" {
  key {
    path   = "shop/a name with spaces/größe?"
    value  = var.updated ? "42" : "line 1\nline 2 <&>"
    flags  = var.updated ? 0 : 7
    delete = true
  }
  key {
    path   = "shop/folder/"
    value  = "x"
    delete = true
  }
}

resource "consul_key_prefix" "minimal" {
  path_prefix = "nothing/"
}

resource "consul_key_prefix" "full" {
  path_prefix = "app/"
  subkeys     = var.updated ? { "db/host" = "db.mesh" } : { "db/host" = "localhost", "db/port" = "5432", blank = "" }
}

resource "consul_key_prefix" "with_flags" {
  path_prefix = "flagged/"
  subkey {
    path  = "one"
    value = "1"
    flags = var.updated ? 2 : 1
  }
}

resource "consul_prepared_query" "minimal" {
  name    = "minimal"
  service = "web"
}

resource "consul_prepared_query" "full" {
  name             = "Geo-"
  service          = "$${match(1)}"
  tags             = ["$${match(2)}", "!canary"]
  near             = var.updated ? "_ip" : "_agent"
  only_passing     = !var.updated
  connect          = var.updated
  ignore_check_ids = ["b", "a"]
  node_meta        = { rack = "1" }
  service_meta     = { version = "16" }
  dns { ttl = var.updated ? "90s" : "1m" }
  template {
    type              = "name_prefix_match"
    regexp            = "^geo-(.*?)-([^\\-]+?)$"
    remove_empty_tags = true
  }
  failover {
    nearest_n   = 2
    datacenters = ["west", "north"]
  }
}

resource "consul_prepared_query" "with_targets" {
  name    = "with-targets"
  service = "web"
  failover {
    targets { peer = var.updated ? "north" : "west" }
    targets { datacenter = "south" }
  }
}

resource "consul_intention" "minimal" {
  source_name      = "*"
  destination_name = "db"
  action           = "deny"
}

resource "consul_intention" "full" {
  source_name      = var.updated ? "api" : "web"
  destination_name = "db"
  action           = var.updated ? "deny" : "allow"
  description      = "Orders"
  meta             = var.updated ? {} : { owner = "shop" }
}

data "consul_keys" "full" {
  depends_on = [consul_key_prefix.full]
  key {
    name = "host"
    path = "app/db/host"
  }
  key {
    name    = "absent"
    path    = "app/absent"
    default = "fallback"
  }
  lifecycle {
    postcondition {
      condition     = self.var.host == consul_key_prefix.full.subkeys["db/host"] && self.var.absent == "fallback"
      error_message = "The values differ."
    }
  }
}

data "consul_key_prefix" "full" {
  path_prefix = consul_key_prefix.full.path_prefix
  lifecycle {
    postcondition {
      condition     = self.subkeys == consul_key_prefix.full.subkeys
      error_message = "The keys differ."
    }
  }
}

data "consul_nodes" "full" {
  depends_on = [consul_node.full]
  query_options {
    node_meta          = { external-node = "true" }
    allow_stale        = false
    require_consistent = true
  }
  lifecycle {
    postcondition {
      condition     = self.node_names == tolist([consul_node.full.name])
      error_message = "The node's metadata did not select it alone."
    }
  }
}

data "consul_services" "full" {
  depends_on = [consul_service.full]
  query_options { allow_stale = false }
  lifecycle {
    postcondition {
      condition     = self.services["Shop_DB"] == join(" ", sort(consul_service.full.tags))
      error_message = "The tags differ."
    }
  }
}

data "consul_service" "full" {
  name   = consul_service.full.name
  tag    = consul_service.full.tags[0]
  filter = "ServicePort == ${consul_service.full.port}"
  query_options { allow_stale = false }
  lifecycle {
    postcondition {
      condition     = one(self.service).address == consul_service.full.address
      error_message = "The address differs."
    }
  }
}

data "consul_service_health" "full" {
  name      = consul_service.full.name
  node_meta = { external-node = "true" }
  near      = "_agent"
  wait_for  = "10s"
  lifecycle {
    postcondition {
      condition     = length(one(self.results).checks) == 2
      error_message = "A check is missing."
    }
  }
}

# The deprecated names of three data sources.
data "consul_catalog_nodes" "minimal" {}
data "consul_catalog_services" "minimal" {}
data "consul_catalog_service" "minimal" { name = "consul" }

data "consul_agent_config" "full" {
  lifecycle {
    postcondition {
      condition     = self.server && self.node_name == "one" && self.datacenter == "dc1"
      error_message = "The agent's role, name or datacenter differs."
    }
  }
}

data "consul_agent_self" "minimal" {}

data "consul_datacenters" "full" {
  lifecycle {
    postcondition {
      condition     = self.datacenters == tolist(["dc1"])
      error_message = "The datacenters differ."
    }
  }
}
