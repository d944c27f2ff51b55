# One RapidMQ broker in Azure; see docs/clouds.md.

terraform {
  required_version = ">= 1.7"
  required_providers {
    azurerm = { source = "hashicorp/azurerm", version = "~> 4.0" }
  }
}

variable "resource_group" {
  description = "An existing resource group."
  type        = object({ name = string, location = string })
}

variable "subnet_id" {
  description = "Subnet of the machine. It needs a route to the package's URL."
  type        = string
}

variable "machine_type" {
  description = "An x86-64 size with premium storage and a SCSI controller."
  type        = string
  default     = "Standard_D4s_v5"
}

locals {
  cloud           = "azure"
  private_address = azurerm_network_interface.this.private_ip_address
  public_address  = one(azurerm_public_ip.this[*].ip_address)
  data_device     = "/dev/disk/azure/scsi1/lun0"
}

resource "azurerm_network_security_group" "this" {
  name                = var.name
  resource_group_name = var.resource_group.name
  location            = var.resource_group.location
}

resource "azurerm_network_security_rule" "inbound" {
  for_each = {
    clients = { priority = 100, access = "Allow", ports = ["9092", "9494"], sources = local.client_cidrs }
    ssh     = { priority = 110, access = "Allow", ports = ["22"], sources = var.ssh_cidrs }
    # Azure's default rules admit the whole virtual network.
    others = { priority = 4000, access = "Deny", ports = ["22", "9092", "9494"], sources = ["0.0.0.0/0"] }
  }
  name                        = each.key
  resource_group_name         = var.resource_group.name
  network_security_group_name = azurerm_network_security_group.this.name
  priority                    = each.value.priority
  access                      = each.value.access
  direction                   = "Inbound"
  protocol                    = "Tcp"
  source_address_prefixes     = each.value.sources
  source_port_range           = "*"
  destination_address_prefix  = "*"
  destination_port_ranges     = each.value.ports
}

# The addresses outlive the machine, because the certificate names them.
resource "azurerm_public_ip" "this" {
  count               = var.public ? 1 : 0
  name                = var.name
  resource_group_name = var.resource_group.name
  location            = var.resource_group.location
  allocation_method   = "Static"
  sku                 = "Standard"
  # Kafka clients keep idle connections for longer than the default of four minutes.
  idle_timeout_in_minutes = 30
}

resource "azurerm_network_interface" "this" {
  name                = var.name
  resource_group_name = var.resource_group.name
  location            = var.resource_group.location

  ip_configuration {
    name                          = "primary"
    subnet_id                     = var.subnet_id
    private_ip_address_allocation = "Dynamic"
    public_ip_address_id          = one(azurerm_public_ip.this[*].id)
  }
}

resource "azurerm_network_interface_security_group_association" "this" {
  network_interface_id      = azurerm_network_interface.this.id
  network_security_group_id = azurerm_network_security_group.this.id
}

resource "azurerm_managed_disk" "data" {
  name                 = "${var.name}-data"
  resource_group_name  = var.resource_group.name
  location             = var.resource_group.location
  storage_account_type = "Premium_LRS"
  create_option        = "Empty"
  disk_size_gb         = var.data_gib
}

resource "azurerm_linux_virtual_machine" "this" {
  name                  = var.name
  resource_group_name   = var.resource_group.name
  location              = var.resource_group.location
  size                  = var.machine_type
  disk_controller_type  = "SCSI"
  admin_username        = "ubuntu"
  network_interface_ids = [azurerm_network_interface.this.id]
  custom_data           = base64encode(module.user_data.text)
  depends_on            = [azurerm_network_interface_security_group_association.this]

  admin_ssh_key {
    username   = "ubuntu"
    public_key = var.ssh_public_key
  }

  os_disk {
    caching              = "ReadWrite"
    storage_account_type = "StandardSSD_LRS"
  }

  source_image_reference {
    publisher = "Canonical"
    offer     = "ubuntu-24_04-lts"
    sku       = "server"
    version   = "latest"
  }

  # A newer script must not take the broker down.
  lifecycle {
    ignore_changes = [custom_data]
  }
}

resource "azurerm_virtual_machine_data_disk_attachment" "data" {
  managed_disk_id    = azurerm_managed_disk.data.id
  virtual_machine_id = azurerm_linux_virtual_machine.this.id
  lun                = 0
  # An acknowledged record must not wait in the host's cache.
  caching = "None"
}
