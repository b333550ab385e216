variable "west_token" { type = string }

provider "consul" {
  alias   = "west"
  address = "127.0.0.2:8500"
  token   = var.west_token
}

resource "consul_autopilot_config" "minimal" {
  provider = consul.west
}

resource "consul_autopilot_config" "full" {
  cleanup_dead_servers      = var.updated
  last_contact_threshold    = "1s"
  max_trailing_logs         = var.updated ? 1000 : 100
  server_stabilization_time = "1m0s"
  redundancy_zone_tag       = var.updated ? "" : "zone"
  disable_upgrade_migration = !var.updated
  upgrade_version_tag       = "build"
}

resource "consul_certificate_authority" "minimal" {
  provider         = consul.west
  connect_provider = "consul"
  config           = { LeafCertTTL = "72h", PrivateKeyBits = "256", CSRMaxPerSecond = "50" }
}

resource "consul_certificate_authority" "full" {
  connect_provider = "consul"
  config_json = jsonencode({
    LeafCertTTL         = var.updated ? "90m" : "24h"
    IntermediateCertTTL = "8760h"
    RootCertTTL         = "87600h"
    RotationPeriod      = "2160h"
    CSRMaxConcurrent    = 2
    PrivateKeyType      = "ec"
    PrivateKeyBits      = 256
  })
}

resource "consul_peering_token" "minimal" {
  peer_name = var.updated ? "north" : "south"
}

resource "consul_peering_token" "full" {
  provider                  = consul.west
  peer_name                 = "east"
  meta                      = { owner = "west" }
  server_external_addresses = ["127.0.0.2:8304"]
}

resource "consul_peering" "full" {
  peer_name     = "west"
  peering_token = consul_peering_token.full.peering_token
  meta          = { owner = "east" }
}

data "consul_peering" "full" {
  peer_name = consul_peering.full.id
  lifecycle {
    postcondition {
      condition     = self.meta.owner == "east" && length(self.peer_ca_pems) == 1
      error_message = "The metadata or the peer's root is missing."
    }
  }
}

data "consul_peerings" "full" {
  depends_on = [consul_peering.full]
  lifecycle {
    postcondition {
      condition     = contains(self.peers[*].name, "west")
      error_message = "The peer is missing."
    }
  }
}

data "consul_autopilot_health" "full" {
  lifecycle {
    postcondition {
      condition     = self.healthy && one(self.servers).leader
      error_message = "The server is not a healthy leader."
    }
  }
}
