variable "public_key" { type = string }

resource "consul_acl_policy" "minimal" {
  name  = "minimal"
  rules = ""
}

resource "consul_acl_policy" "full" {
  name        = "shop"
  description = var.updated ? "Writes the shop's keys" : "Reads the shop's keys"
  datacenters = var.updated ? [] : ["west", "dc1"]
  rules       = <<-RULES
    # Comments and white space are retained.
    key_prefix "shop/" {
      policy   =   "${var.updated ? "write" : "read"}"
    }
  RULES
}

resource "consul_acl_policy" "json" {
  name  = "Json_Rules"
  rules = jsonencode({ service = { web = { policy = "write", intentions = "read" } } })
}

resource "consul_acl_role" "minimal" {
  name = "minimal"
  lifecycle { ignore_changes = [policies] }
}

resource "consul_acl_role" "by_policy_name" {
  name     = "by-policy-name"
  policies = [consul_acl_policy.json.name]
}

resource "consul_acl_role" "full" {
  name        = var.updated ? "shop-operators" : "shop"
  description = "Operates the shop"
  policies    = concat([consul_acl_policy.full.id], var.updated ? [consul_acl_policy.json.id] : [])
  service_identities { service_name = "web" }
  service_identities {
    service_name = "db"
    datacenters  = ["west", "dc1"]
  }
  node_identities {
    node_name  = "db-1"
    datacenter = "dc1"
  }
  node_identities {
    node_name  = "web-1"
    datacenter = var.updated ? "west" : "dc1"
  }
  templated_policies {
    template_name = "builtin/service"
    datacenters   = ["dc1"]
    template_variables { name = "api" }
  }
  templated_policies { template_name = "builtin/dns" }
}

resource "consul_acl_token" "minimal" {
  lifecycle { ignore_changes = [policies, roles] }
}

resource "consul_acl_token" "full" {
  accessor_id     = "7f0c1f52-3b0e-4a55-9d0b-6f1d8f3a2c11"
  description     = var.updated ? "Deploys the shop" : "Reads the shop"
  policies        = var.updated ? [consul_acl_policy.full.name] : [consul_acl_policy.full.name, consul_acl_policy.json.name]
  roles           = [consul_acl_role.by_policy_name.name]
  local           = true
  expiration_time = "2099-01-01T00:00:00Z"
  service_identities { service_name = "db" }
  service_identities { service_name = "web" }
  node_identities {
    node_name  = "web-1"
    datacenter = "dc1"
  }
  templated_policies {
    template_name = "builtin/node"
    template_variables { name = var.updated ? "db-2" : "db-1" }
  }
}

resource "consul_acl_role_policy_attachment" "full" {
  role_id = consul_acl_role.minimal.id
  policy  = var.updated ? consul_acl_policy.json.name : consul_acl_policy.full.name
}

resource "consul_acl_token_policy_attachment" "full" {
  token_id = consul_acl_token.minimal.id
  policy   = var.updated ? consul_acl_policy.json.name : consul_acl_policy.full.name
}

# An attachment reads the token and writes it back, so two on one token must not run concurrently.
resource "consul_acl_token_role_attachment" "full" {
  token_id = consul_acl_token_policy_attachment.full.token_id
  role     = consul_acl_role.by_policy_name.name
}

resource "consul_acl_token_policy_attachment" "anonymous" {
  token_id = "00000000-0000-0000-0000-000000000002"
  policy   = consul_acl_policy.minimal.name
}

resource "consul_acl_auth_method" "minimal" {
  name        = "minimal"
  type        = "jwt"
  config_json = jsonencode({ JWTValidationPubKeys = [var.public_key] })
}

resource "consul_acl_auth_method" "full" {
  name           = "ci"
  type           = "jwt"
  display_name   = "CI"
  description    = "Pipelines"
  max_token_ttl  = var.updated ? "10m" : "1h"
  token_locality = "local"
  config_json = jsonencode({
    JWTValidationPubKeys = [var.public_key]
    JWTSupportedAlgs     = ["RS256", "ES256"]
    BoundIssuer          = "ci"
    BoundAudiences       = var.updated ? ["mesh", "deploy"] : ["mesh"]
    ClaimMappings        = { project = "project", "/job/name" = "job" }
    ListClaimMappings    = { groups = "groups" }
  })
}

# The provider compares config_json as text. Modules pass empty defaults, and durations in any spelling.
resource "consul_acl_auth_method" "as_written" {
  name = "as-written"
  type = "jwt"
  config_json = jsonencode({
    JWTValidationPubKeys = [var.public_key]
    JWKSCACert           = ""
    BoundAudiences       = []
    ListClaimMappings    = {}
    ClockSkewLeeway      = var.updated ? "2m" : "90s"
  })
}

resource "consul_acl_binding_rule" "minimal" {
  auth_method = consul_acl_auth_method.minimal.name
  bind_type   = "service"
  bind_name   = "web"
}

resource "consul_acl_binding_rule" "full" {
  for_each    = toset(["service", "node", "role", "policy"])
  auth_method = consul_acl_auth_method.full.name
  description = "Binds a ${each.key}"
  selector    = var.updated ? "deployers in list.groups" : "value.project == shop"
  bind_type   = each.key
  bind_name   = "ci-$${value.job}"
}

resource "consul_acl_binding_rule" "templated" {
  auth_method = consul_acl_auth_method.full.name
  bind_type   = "templated-policy"
  bind_name   = "builtin/service"
  bind_vars { name = var.updated ? "$${value.job}" : "$${value.project}" }
}

resource "consul_prepared_query" "with_token" {
  name         = "with-token"
  service      = var.updated ? "db" : "web"
  stored_token = data.consul_acl_token_secret_id.full.secret_id
}

data "consul_acl_token_secret_id" "full" {
  accessor_id = consul_acl_token.full.id
}

output "secret" {
  value     = data.consul_acl_token_secret_id.full.secret_id
  sensitive = true
}

data "consul_acl_policy" "full" {
  name = consul_acl_policy.full.name
  lifecycle {
    postcondition {
      condition     = self.rules == consul_acl_policy.full.rules
      error_message = "The rules differ."
    }
  }
}

data "consul_acl_role" "full" {
  name = consul_acl_role.full.name
  lifecycle {
    postcondition {
      condition     = contains(self.policies[*].name, "shop") && length(self.templated_policies) == 2
      error_message = "A policy is missing."
    }
  }
}

data "consul_acl_token" "full" {
  accessor_id = consul_acl_token.full.id
  lifecycle {
    postcondition {
      condition     = self.local && self.roles[0].name == "by-policy-name"
      error_message = "The token's locality or role differs."
    }
  }
}

data "consul_acl_auth_method" "full" {
  name = consul_acl_auth_method.full.name
  lifecycle {
    postcondition {
      condition     = self.config_json == consul_acl_auth_method.full.config_json
      error_message = "The configuration differs."
    }
  }
}
