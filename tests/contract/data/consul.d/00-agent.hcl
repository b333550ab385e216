# A client agent, as a deployment guide sets it up.
datacenter = "fra1"
data_dir   = "/opt/consul"
node_name  = "shop-01"
log_level  = "INFO"
server     = false
encrypt    = "qDOPBEr+/oUVeOFQOnVypxwDaHzLrD+lvjo5vCEBbZ0="

bind_addr   = "{{ GetAllInterfaces | include \"network\" \"127.0.0.0/8\" | attr \"address\" }}"
client_addr = "127.0.0.1"
retry_join  = [
  "127.0.0.1:21399",
  "exec=true", // a trailing comma
]

node_meta {
  rack = "r7"
  "instance-type" = "m5.large"
}

/* Certificates come
   from the servers. */
auto_encrypt { tls = true }
tls {
  internal_rpc { verify_server_hostname = true }
}

acl = {
  enabled                  = true
  default_policy           = "deny"
  enable_token_persistence = true
  tokens { agent = "5ec2e700-0000-4000-8000-000000000001" }
}

ports { grpc = 8502 }
connect { enabled = true }
ui_config { enabled = true }
performance { raft_multiplier = 1 }
telemetry {
  prometheus_retention_time = "60s"
  disable_hostname          = true
}

dns_config {
  allow_stale = true
  node_ttl    = "20s"
  service_ttl {
    "*"   = "5s"
    "db*" = "30s"
  }
}

enable_local_script_checks = true

watches = [{ type = "key", key = "shop/sale", args = ["/usr/bin/true"] }]
