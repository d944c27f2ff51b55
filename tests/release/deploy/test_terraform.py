"""The Terraform modules, with the real providers."""

import json
import re

import pytest

from broker import ROOT
from cloud import PUBLIC
from deploy_tools import tool
from modules import INIT, SSH_KEY, USER_DATA, apply

SOURCES = {"aws": ('aws_security_group_rule.ingress["9092"]', "cidr_blocks"),
           "azure": ('azurerm_network_security_rule.inbound["clients"]', "source_address_prefixes"),
           "google": ('google_compute_firewall.allow["clients"]', "source_ranges")}


@pytest.mark.parametrize("cloud", SOURCES)
def test_a_module_is_valid_and_private_by_default(tmp_path, cloud):
    outputs, resources = apply(tmp_path, cloud, dns_name="mq.example")
    report = json.loads(tool(tmp_path / "deploy/terraform" / cloud, "tofu", "validate", "-json", "-no-tests"))
    assert report["diagnostics"] == []
    assert outputs["bootstrap"] == "mq.example:9092" and PUBLIC not in str(resources)
    rule, field = SOURCES[cloud]
    assert resources[rule][field] == ["10.0.0.0/16"]
    user_data = USER_DATA[cloud](resources)
    assert "--kafka-advertise=mq.example" in user_data
    assert len(user_data) < 16_384, "the limit of AWS"


def test_the_documented_example_is_valid_and_all_files_are_formatted(tmp_path):
    (tmp_path / "rapidmq").symlink_to(ROOT)
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/id_ed25519.pub").write_text(SSH_KEY)
    (tmp_path / "main.tf").write_text(re.search(r"(?s)```hcl\n(.*?)```", (ROOT / "docs/clouds.md").read_text())[1])
    tool(tmp_path, *INIT)
    tool(tmp_path, "tofu", "validate")
    tool(tmp_path, "tofu", "fmt", "-check", "-recursive", "main.tf", ROOT / "deploy/terraform")
