# One RapidMQ broker in Google Cloud; see docs/clouds.md.

terraform {
  required_version = ">= 1.7"
  required_providers {
    google = { source = "hashicorp/google", version = "~> 7.0" }
  }
}

variable "zone" {
  description = "Zone of the machine, such as europe-west3-a."
  type        = string
}

variable "subnet_name" {
  description = "Subnetwork of the machine. It needs a route to the package's URL."
  type        = string
}

variable "machine_type" {
  description = "An x86-64 machine type that supports Persistent Disk."
  type        = string
  default     = "n2-standard-4"
}

locals {
  cloud           = "google"
  private_address = google_compute_address.private.address
  public_address  = one(google_compute_address.public[*].address)
  data_device     = "/dev/disk/by-id/google-data"
  region          = regex("^(.+)-[a-z]$", var.zone)[0]
}

data "google_compute_subnetwork" "this" {
  name   = var.subnet_name
  region = local.region
}

resource "google_compute_firewall" "allow" {
  for_each = {
    clients = { ports = ["9092", "9494"], sources = local.client_cidrs }
    ssh     = { ports = ["22"], sources = var.ssh_cidrs }
  }
  name          = "${var.name}-${each.key}"
  network       = data.google_compute_subnetwork.this.network
  source_ranges = each.value.sources
  target_tags   = [var.name]

  allow {
    protocol = "tcp"
    ports    = each.value.ports
  }
}

# The default network admits all internal traffic, and SSH from everywhere.
resource "google_compute_firewall" "deny" {
  name          = "${var.name}-others"
  network       = data.google_compute_subnetwork.this.network
  priority      = 2000
  source_ranges = ["0.0.0.0/0"]
  target_tags   = [var.name]

  deny {
    protocol = "tcp"
    ports    = ["22", "9092", "9494"]
  }
}

# The addresses outlive the machine, because the certificate names them.
resource "google_compute_address" "private" {
  name         = "${var.name}-private"
  region       = local.region
  address_type = "INTERNAL"
  subnetwork   = var.subnet_name
}

resource "google_compute_address" "public" {
  count  = var.public ? 1 : 0
  name   = "${var.name}-public"
  region = local.region
}

resource "google_compute_disk" "data" {
  name = "${var.name}-data"
  zone = var.zone
  type = "pd-ssd"
  size = var.data_gib
}

resource "google_compute_instance" "this" {
  name                      = var.name
  zone                      = var.zone
  machine_type              = var.machine_type
  tags                      = [var.name]
  allow_stopping_for_update = true
  metadata = {
    user-data = module.user_data.text
    ssh-keys  = "ubuntu:${var.ssh_public_key}"
  }

  boot_disk {
    initialize_params {
      # Google's Debian images have no cloud-init.
      image = "ubuntu-os-cloud/ubuntu-2404-lts-amd64"
      size  = 20
    }
  }

  attached_disk {
    source      = google_compute_disk.data.id
    device_name = "data"
  }

  network_interface {
    subnetwork = var.subnet_name
    network_ip = local.private_address

    dynamic "access_config" {
      for_each = google_compute_address.public
      content {
        nat_ip = access_config.value.address
      }
    }
  }

  # A newer image must not take the broker down.
  lifecycle {
    ignore_changes = [boot_disk[0].initialize_params[0].image]
  }
}
