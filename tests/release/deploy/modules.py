"""Applies a Terraform module with the real provider's schema and validation, but with mocked resources."""

import base64
import json
import shutil

from broker import ROOT
from cloud import PRIVATE, PUBLIC
from deploy_tools import TOOLS, tool


def azure_id(kind):
    return f"/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/mq/providers/Microsoft.{kind}/mq"


PLACES = {
    "aws": {"subnet_id": "subnet-1"},
    "azure": {"subnet_id": azure_id("Network/virtualNetworks/net/subnets"), "resource_group": {"name": "mq", "location": "westeurope"}},
    "google": {"subnet_name": "default", "zone": "europe-west3-a"},
}
# The attributes that a cloud would choose.
CHOSEN = {
    "aws": {"aws_network_interface.this": {"private_ip": PRIVATE}, "aws_eip.this": {"public_ip": PUBLIC}, "aws_ebs_volume.data": {"id": "vol-0abc"}},
    "azure": {
        "azurerm_network_interface.this": {"id": azure_id("Network/networkInterfaces"), "private_ip_address": PRIVATE},
        "azurerm_public_ip.this": {"id": azure_id("Network/publicIPAddresses"), "ip_address": PUBLIC},
        "azurerm_network_security_group.this": {"id": azure_id("Network/networkSecurityGroups")},
        "azurerm_managed_disk.data": {"id": azure_id("Compute/disks")},
        "azurerm_linux_virtual_machine.this": {"id": azure_id("Compute/virtualMachines")},
    },
    "google": {"google_compute_address.private": {"address": PRIVATE}, "google_compute_address.public": {"address": PUBLIC}},
}
USER_DATA = {
    "aws": lambda resources: resources["aws_instance.this"]["user_data"],
    "azure": lambda resources: base64.b64decode(resources["azurerm_linux_virtual_machine.this"]["custom_data"]).decode(),
    "google": lambda resources: resources["google_compute_instance.this"]["metadata"]["user-data"],
}
SSH_KEY = "ssh-ed25519 " + base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + bytes(32)).decode()
INIT = ["tofu", "init", f"-plugin-dir={TOOLS}/plugins"]


def apply(home, cloud, **variables):
    """Returns the outputs, and the resources by address."""
    folder = shutil.copytree(ROOT / "deploy", home / "deploy", symlinks=True, ignore=shutil.ignore_patterns(".terraform*")) / "terraform" / cloud
    variables = {"client_cidrs": ["10.0.0.0/16"], "ssh_cidrs": ["10.9.0.0/24"], "ssh_public_key": SSH_KEY,
                 "package": {"url": "https://example.com/rapidmq.deb", "sha256": "0" * 64}, **PLACES[cloud], **variables}
    (folder / "terraform.tfvars.json").write_text(json.dumps(variables))
    overrides = "".join(f"override_resource {{\ntarget = {name}\nvalues = {json.dumps(values)}\n}}\n" for name, values in CHOSEN[cloud].items())
    (folder / "apply.tftest.hcl").write_text(f'mock_provider "{cloud.replace("azure", "azurerm")}" {{}}\n{overrides}run "apply" {{}}\n')
    tool(folder, *INIT)
    events = [json.loads(line) for line in tool(folder, "tofu", "test", "-json", "-verbose").splitlines()]
    assert not [event for event in events if event["type"] == "diagnostic"]
    [state] = [event["test_state"]["values"] for event in events if event["type"] == "test_state"]
    return ({name: output["value"] for name, output in state["outputs"].items()},
            {resource["address"]: resource["values"] for resource in state["root_module"]["resources"]})
