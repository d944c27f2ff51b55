# Fills in the settings of deploy/cloud-init/user-data.yaml.

variable "package" {
  description = "URL and SHA-256 checksum of the deb."
  type        = object({ url = string, sha256 = string })
}

variable "data_device" {
  description = "Path of the data disk in the machine."
  type        = string
}

variable "advertise" {
  description = "The cloud to ask for the address, whether to ask for the public one, and a name that replaces both."
  type        = object({ cloud = string, public = bool, name = string })
}

variable "config" {
  description = "More configuration keys."
  type        = map(string)
}

locals {
  template = yamldecode(file("${path.module}/../../cloud-init/user-data.yaml"))
  flags = concat(
    [
      "--advertise-source=${var.advertise.cloud}",
      "--kafka-advertise=${coalesce(var.advertise.name, var.advertise.public ? "public" : "auto")}",
    ],
    [for key, value in var.config : key == "topic.durability" ? "--durability=${value}" : "--set=${key}=${value}"],
  )
  settings = <<-END
    PACKAGE_URL='${replace(var.package.url, "'", "'\\''")}'
    PACKAGE_SHA256='${var.package.sha256}'
    DATA_DEVICE='${var.data_device}'
    INIT_FLAGS=(${join(" ", [for flag in local.flags : "'${replace(flag, "'", "'\\''")}'"])})
  END
  files = [
    for file in local.template.write_files :
    file.path == "/etc/rapidmq-install.conf" ? merge(file, { content = local.settings }) : file
  ]
}

output "text" {
  description = "The user data."
  value       = "#cloud-config\n${yamlencode(merge(local.template, { write_files = local.files }))}"
}
