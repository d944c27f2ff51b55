"""cloud-init and the wizard on a Debian with systemd and the real package."""

import hashlib
import os
import shlex

import pytest
import yaml

from broker import ROOT
from cloud import PRIVATE, PUBLIC, metadata
from deploy_tools import TOOLS, tool
from machine import Machine, documented, run
from modules import USER_DATA, apply

TEMPLATE = (ROOT / "deploy/cloud-init/user-data.yaml").read_text()
# The names that the udev rules of each cloud give the disk.
DEVICES = {"aws": "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol0abc", "azure": "/dev/disk/azure/scsi1/lun0",
           "google": "/dev/disk/by-id/google-data"}
SETTINGS = {"datasource_list": ["NoCloud"], "network": {"config": "disabled"}, "system_info": {"distro": "debian"},
            "cloud_init_modules": ["write_files"], "cloud_config_modules": ["runcmd"], "cloud_final_modules": ["scripts_user"]}
SEED = "/var/lib/cloud/seed/nocloud"
ACCESS = "--authority /var/lib/rapidmq/certs/authority.pem --as admin --password-file /var/lib/rapidmq/admin-password"


@pytest.fixture(scope="module")
def deb(release):
    [path] = release.glob(f"rapidmq_*_{run('dpkg', '--print-architecture')}.deb")
    return path


@pytest.fixture(scope="module")
def package(deb):
    return {"url": f"file:///mnt/release/{deb.name}", "sha256": hashlib.sha256(deb.read_bytes()).hexdigest()}


@pytest.fixture
def disk(tmp_path):
    run("truncate", "--size=8G", tmp_path / "disk")
    device = run("losetup", "--find", "--show", tmp_path / "disk")
    yield device
    run("losetup", "--detach", device)
    (tmp_path / "disk").unlink()


def new_machine(home, deb):
    (home / "machine").mkdir()
    return Machine(home / "machine", release=deb.parent, image=TOOLS / "cloud-image")


def attach(machine, disk, path):
    number = os.stat(disk).st_rdev
    machine.sh(f"mknod {disk} b {os.major(number)} {os.minor(number)}; mkdir -p {os.path.dirname(path)}; ln -s {disk} {path}")


def cloud_init(machine, user_data, **options):
    machine.sh("tar -cC /mnt/image . | tar -xC / --skip-old-files --keep-directory-symlink")
    machine.sh("cat > /etc/cloud/cloud.cfg", input=yaml.safe_dump(SETTINGS))
    machine.sh(f"mkdir -p {SEED}; echo 'instance-id: test' > {SEED}/meta-data; cat > {SEED}/user-data", input=user_data)
    machine.sh(f"cloud-init schema --config-file {SEED}/user-data; cloud-init init; cloud-init modules --mode config")
    return machine.sh("cloud-init modules --mode final", **options)


def test_the_script_passes_shellcheck(tmp_path):
    tool(tmp_path, "shellcheck", "-", input=yaml.safe_load(TEMPLATE)["write_files"][1]["content"])


@pytest.mark.parametrize("cloud", DEVICES)
def test_the_user_data_of_a_module_installs_a_broker_that_survives_its_machine(tmp_path, deb, package, disk, cloud):
    name = "Anna's $(reboot)"
    outputs, resources = apply(tmp_path, cloud, package=package, public=True, config={"console.name": name, "topic.durability": "disk"})
    assert outputs["bootstrap"] == f"{PUBLIC}:9092"
    for is_first in (True, False):
        with new_machine(tmp_path, deb) as machine, metadata(machine.beside, cloud):
            attach(machine, disk, DEVICES[cloud])
            if not is_first:
                machine.sh("useradd --system takes-the-number")
            said = cloud_init(machine, USER_DATA[cloud](resources))
            assert machine.sh("findmnt -no SOURCE /var/lib/rapidmq") == disk
            assert "public address in the metadata" in said and name in machine.sh("cat /etc/rapidmq/rapidmq.toml")
            if is_first:
                ssh = f'ssh() {{ {shlex.join(machine.inside("")[:-1])} "${{*:3}}"; }}'
                tool(tmp_path, *machine.beside("bash", "-ec", f"{ssh}; address={outputs['address']}\n{''.join(documented('clouds.md'))}"))
            password = (tmp_path / "password").read_text().strip()
            assert password not in said
            kcat = (f"kcat -b {outputs['bootstrap']} -m 30 -X security.protocol=sasl_ssl -X ssl.ca.location=authority.pem "
                    f"-X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=admin -X sasl.password={password} -C -t hello -c 1")
            assert tool(tmp_path, *machine.beside(*kcat.split())) == "it works\n"


def test_a_failed_installation_harms_nothing_and_can_be_repeated(tmp_path, deb, package, disk):
    def install(settings, **options):
        return machine.sh(f"echo '{settings}' >> /etc/rapidmq-install.conf; /usr/local/sbin/rapidmq-install", **options)

    with new_machine(tmp_path, deb) as machine:
        run(*machine.beside("ip", "address", "add", PRIVATE, "dev", "lo"))
        attach(machine, disk, "/dev/data")
        assert "PACKAGE_URL: set it" in cloud_init(machine, TEMPLATE, fails=True)
        assert "checksum" in install(f"PACKAGE_URL={package['url']} PACKAGE_SHA256={'0' * 64}", fails=True)
        machine.sh("mkfs.ext4 -q -L photos /dev/data")
        assert "holds other data" in install(f"PACKAGE_SHA256={package['sha256']} DATA_DEVICE=/dev/data", fails=True)
        assert "photos" in machine.sh("blkid -p /dev/data")
        assert "did you mean `disk`?" in install("DATA_DEVICE= INIT_FLAGS=(--durability dsik)", fails=True)
        assert machine.service("ExecMainStartTimestampMonotonic") == "0"
        for _ in range(2):
            install(f"INIT_FLAGS=(--kafka-advertise {PRIVATE} --set storage.ballast=0)")
            machine.sh(f"rapidmq produce hello x -b {PRIVATE}:9092 {ACCESS}")


def test_the_wizard_configures_the_packaged_service(tmp_path, deb):
    with new_machine(tmp_path, deb) as machine:
        machine.sh(f"dpkg -i {deb.name}")
        said = machine.sh("umask 077; rapidmq init --yes --security password --data-dir '/srv/my/kafka data' --set storage.ballast=0")
        commands = [line.replace("sudo ", "") for line in said.split("Start the broker:")[1].splitlines() if line.startswith("  ")]
        assert machine.sh("\n".join(commands)).endswith("it works")
        assert "--force" in machine.sh("rapidmq init --yes", fails=True)
