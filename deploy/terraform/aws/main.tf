# One RapidMQ broker in AWS; see docs/clouds.md.

terraform {
  required_version = ">= 1.7"
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
}

variable "subnet_id" {
  description = "Subnet of the machine. It needs a route to the package's URL."
  type        = string
}

variable "machine_type" {
  description = "An x86-64 instance type on the Nitro system."
  type        = string
  default     = "m7i.xlarge"
}

locals {
  cloud           = "aws"
  private_address = aws_network_interface.this.private_ip
  public_address  = one(aws_eip.this[*].public_ip)
  # Nitro ignores the device name of an attachment, but shows the volume id as the serial number.
  data_device = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${replace(aws_ebs_volume.data.id, "-", "")}"
  tags        = { Name = var.name }
}

data "aws_subnet" "this" {
  id = var.subnet_id
}

data "aws_ami" "ubuntu" {
  most_recent = true
  owners      = ["099720109477"] # Canonical

  filter {
    name   = "name"
    values = ["ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-amd64-server-*"]
  }
}

resource "aws_security_group" "this" {
  name_prefix = "${var.name}-"
  vpc_id      = data.aws_subnet.this.vpc_id
  tags        = local.tags
}

resource "aws_security_group_rule" "ingress" {
  for_each          = { 22 = var.ssh_cidrs, 9092 = local.client_cidrs, 9494 = local.client_cidrs }
  security_group_id = aws_security_group.this.id
  type              = "ingress"
  protocol          = "tcp"
  from_port         = each.key
  to_port           = each.key
  cidr_blocks       = each.value
}

resource "aws_security_group_rule" "egress" {
  security_group_id = aws_security_group.this.id
  type              = "egress"
  protocol          = "-1"
  from_port         = 0
  to_port           = 0
  cidr_blocks       = ["0.0.0.0/0"]
}

# The addresses outlive the machine, because the certificate names them.
resource "aws_network_interface" "this" {
  subnet_id       = var.subnet_id
  security_groups = [aws_security_group.this.id]
  tags            = local.tags
}

resource "aws_eip" "this" {
  count             = var.public ? 1 : 0
  domain            = "vpc"
  network_interface = aws_network_interface.this.id
  tags              = local.tags
}

resource "aws_ebs_volume" "data" {
  availability_zone = data.aws_subnet.this.availability_zone
  type              = "gp3"
  size              = var.data_gib
  encrypted         = true
  tags              = local.tags

  # The zone is unknown in a plan that changes the subnet's tags, and that must not replace the data.
  lifecycle {
    ignore_changes = [availability_zone]
  }
}

resource "aws_key_pair" "this" {
  key_name_prefix = "${var.name}-"
  public_key      = var.ssh_public_key
}

resource "aws_instance" "this" {
  ami           = data.aws_ami.ubuntu.id
  instance_type = var.machine_type
  key_name      = aws_key_pair.this.key_name
  user_data     = module.user_data.text
  tags          = local.tags
  depends_on    = [aws_eip.this, aws_security_group_rule.egress]

  primary_network_interface {
    network_interface_id = aws_network_interface.this.id
  }

  metadata_options {
    http_tokens = "required"
  }

  root_block_device {
    volume_size = 20
    encrypted   = true
  }

  # A newer image or script must not take the broker down.
  lifecycle {
    ignore_changes = [ami, user_data]
  }
}

resource "aws_volume_attachment" "data" {
  device_name                    = "/dev/sdf"
  instance_id                    = aws_instance.this.id
  volume_id                      = aws_ebs_volume.data.id
  stop_instance_before_detaching = true
}
