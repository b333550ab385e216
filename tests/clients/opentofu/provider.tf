# Shared by all configurations. Each is applied twice: `var.updated` is true the second time.
terraform {
  required_providers {
    consul = { source = "registry.terraform.io/hashicorp/consul" }
  }
}

provider "consul" {}

variable "updated" { type = bool }
