# Every supported kind through consul_config_entry. As with Consul, the empty objects must be written out.
variable "certificate" { type = string }
variable "private_key" { type = string }

locals {
  jwks = { keys = [{ kty = "OKP", crv = "Ed25519", kid = "one", x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" }] }

  # KIND/NAME => entry. The second group depends on the first.
  first = {
    "proxy-defaults/global" = {
      Config           = { protocol = "http", envoy_prometheus_bind_addr = "127.0.0.1:9102", team = var.updated ? "b" : "a" }
      MeshGateway      = { Mode = "local" }
      AccessLogs       = {}
      Expose           = {}
      TransparentProxy = {}
    }
    "service-defaults/db" = { Protocol = "tcp", Expose = {}, MeshGateway = {}, TransparentProxy = {} }
    "service-defaults/shop" = {
      Protocol         = "http"
      Meta             = { owner = "shop" }
      RateLimits       = { InstanceLevel = { RequestsPerSecond = var.updated ? 200 : 100, RequestsMaxBurst = 300 } }
      TransparentProxy = {}
    }
    "mesh/mesh" = {
      TransparentProxy = { MeshDestinationsOnly = var.updated }
      TLS              = { Incoming = { TLSMinVersion = "TLSv1_2" } }
      HTTP             = { SanitizeXForwardedClientCert = true }
    }
    "jwt-provider/login" = {
      Issuer           = "login"
      Audiences        = ["shop", "api"]
      JSONWebKeySet    = { Local = { JWKS = base64encode(jsonencode(local.jwks)) } }
      Locations        = [{ Header = { Name = "Authorization", ValuePrefix = "Bearer ", Forward = true } }]
      ClockSkewSeconds = var.updated ? 60 : 30
    }
    "sameness-group/prod"        = { Members = [{ Peer = "west" }, { Peer = var.updated ? "south" : "north" }] }
    "terminating-gateway/egress" = { Services = [{ Name = "payments", CAFile = "/etc/ssl/certs/ca-certificates.crt", SNI = "payments.site.test" }, { Name = "mail" }] }
  }
  second = {
    "service-resolver/shop" = {
      ConnectTimeout = "5s"
      Subsets        = { v1 = { Filter = "Service.Meta.version == v1", OnlyPassing = true } }
      Failover       = { "*" = { Datacenters = var.updated ? ["north"] : ["west", "north"] } }
      LoadBalancer   = { Policy = "least_request", LeastRequestConfig = { ChoiceCount = 2 } }
    }
    "service-splitter/cart" = { Splits = [{ Weight = var.updated ? 60 : 90 }, { Weight = var.updated ? 40 : 10, Service = "cart-next" }] }
    "service-router/front" = {
      Routes = [{ Match = { HTTP = { PathPrefix = "/cart" } }, Destination = { Service = "basket", RequestTimeout = "3s" } }]
    }
    "service-intentions/shop" = {
      JWT     = { Providers = [{ Name = "login" }] }
      Sources = [for name in ["d", "b", "a", "c"] : { Name = name, Action = var.updated && name == "b" ? "deny" : "allow", Precedence = 9, Type = "consul" }]
    }
    "exported-services/default" = {
      Services = [{ Name = "shop", Consumers = [{ Peer = "west" }] }, { Name = "db", Consumers = [{ SamenessGroup = "prod" }] }]
    }
    "ingress-gateway/ingress" = {
      TLS = { Enabled = false }
      Listeners = [
        { Port = 8080, Protocol = "http", Services = [{ Name = "shop", Hosts = ["shop.site.test"] }, { Name = "front" }] },
        { Port = var.updated ? 5433 : 5432, Protocol = "tcp", Services = [{ Name = "db" }] },
      ]
    }
    # The routes do not wait for their gateway.
    "api-gateway/edge" = {
      Listeners = [
        { Name = "web", Port = 8081, Protocol = "http", Hostname = "shop.site.test" },
        { Name = "db", Port = 15432, Protocol = "tcp" },
      ]
    }
    "http-route/shop" = {
      Parents   = [{ Kind = "api-gateway", Name = "edge", SectionName = "web" }]
      Hostnames = ["shop.site.test"]
      Rules = [{
        Matches  = [{ Path = { Match = "prefix", Value = var.updated ? "/v2" : "/v1" } }]
        Services = [{ Name = "shop", Weight = 1 }]
      }]
    }
    "tcp-route/db" = { Parents = [{ Kind = "api-gateway", Name = "edge", SectionName = "db" }], Services = [{ Name = "db" }] }
  }
}

resource "consul_config_entry" "first" {
  for_each    = local.first
  kind        = dirname(each.key)
  name        = basename(each.key)
  config_json = jsonencode(each.value)
}

resource "consul_config_entry" "second" {
  depends_on  = [consul_config_entry.first]
  for_each    = local.second
  kind        = dirname(each.key)
  name        = basename(each.key)
  config_json = jsonencode(each.value)
}

# No read returns the private key.
resource "consul_config_entry" "certificate" {
  kind        = "inline-certificate"
  name        = "shop"
  config_json = jsonencode({ Certificate = var.certificate, PrivateKey = var.private_key })
  lifecycle { ignore_changes = [config_json] }
}

data "consul_config_entry" "full" {
  kind = "service-defaults"
  name = consul_config_entry.first["service-defaults/db"].name
  lifecycle {
    postcondition {
      condition     = jsondecode(self.config_json).Protocol == "tcp"
      error_message = "The protocol differs."
    }
  }
}
