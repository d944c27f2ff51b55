# The variables and outputs of all three clouds. The other two modules link to this file.

variable "name" {
  description = "Name of the machine and of its resources."
  type        = string
  default     = "rapidmq"
}

variable "package" {
  description = "Where the machine downloads the deb for x86-64, and its SHA-256 checksum."
  type        = object({ url = string, sha256 = string })

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package.sha256))
    error_message = "package.sha256 must have 64 hexadecimal digits, as sha256sum prints them."
  }
}

variable "client_cidrs" {
  description = "IPv4 networks that may reach the ports 9092 (Kafka) and 9494 (console)."
  type        = list(string)

  validation {
    condition     = length(var.client_cidrs) > 0 && alltrue([for cidr in var.client_cidrs : can(cidrnetmask(cidr))])
    error_message = "client_cidrs must list IPv4 networks, such as [\"10.0.0.0/16\"]."
  }
}

variable "ssh_cidrs" {
  description = "IPv4 networks that may reach port 22."
  type        = list(string)

  validation {
    condition     = length(var.ssh_cidrs) > 0 && alltrue([for cidr in var.ssh_cidrs : can(cidrnetmask(cidr))])
    error_message = "ssh_cidrs must list IPv4 networks, such as [\"198.51.100.7/32\"]."
  }
}

variable "ssh_public_key" {
  description = "Public key of the user ubuntu, who fetches the password and the authority."
  type        = string
}

variable "public" {
  description = "Give the machine a fixed public address, and advertise that one."
  type        = bool
  default     = false
}

variable "dns_name" {
  description = "A name to advertise in place of the address. You create its DNS record."
  type        = string
  default     = null
}

variable "data_gib" {
  description = "Size of the data disk in GiB."
  type        = number
  default     = 256
}

variable "config" {
  description = "Keys of docs/configuration.md for the first boot."
  type        = map(string)
  default     = {}
}

locals {
  address = coalesce(local.public_address, local.private_address)
  # Commands on the machine itself are also sent to the advertised address.
  client_cidrs = concat(var.client_cidrs, var.public ? ["${local.address}/32"] : [])
}

module "user_data" {
  source      = "../user-data"
  package     = var.package
  data_device = local.data_device
  advertise   = { cloud = local.cloud, public = var.public, name = var.dns_name }
  config      = var.config
}

output "address" {
  description = "Address of the machine."
  value       = local.address
}

output "bootstrap" {
  description = "The value of bootstrap.servers."
  value       = "${coalesce(var.dns_name, local.address)}:9092"
}

output "console" {
  description = "URL of the console."
  value       = "https://${coalesce(var.dns_name, local.address)}:9494"
}
