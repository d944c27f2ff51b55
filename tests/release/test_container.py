"""The image, inspected by skopeo and run by a real Docker with its default seccomp profile."""

import json
import re
import tarfile

import pytest

from load import under_load
from machine import documented, only, run

IMAGE = "*-x86_64-linux.image.tar"
ADMIN = "--authority certs/authority.pem --as admin --password-file rapidmq-data/admin-password"


@pytest.fixture
def docker(machine):
    machine.sh(f"docker load -i {IMAGE}")
    return machine


def inspect(machine, field):
    return machine.sh(f"docker inspect --type container --format '{{{{.State.{field}}}}}' rapidmq")


def wait_healthy(machine):
    machine.wait("docker ps --all --format '{{.Status}}' | grep -E '[(]healthy|Exited'")
    assert inspect(machine, "Health.Status") == "healthy", machine.sh("docker logs rapidmq")


def start(machine, options, command="serve --insecure"):
    machine.sh(f"docker run -d --name rapidmq {options} rapidmq {command}")
    wait_healthy(machine)


def stop(machine):
    machine.sh("docker stop --time 60 rapidmq")
    assert inspect(machine, "ExitCode") == "0"
    assert '"message":"stopped"' in machine.sh("docker logs rapidmq")


def test_the_image_has_the_program_its_libraries_and_nothing_else(release, program, tmp_path):
    source = f"docker-archive:{only(release, IMAGE)}"
    config = json.loads(run("skopeo", "inspect", "--config", "--raw", source))["config"]
    assert (config["Entrypoint"], config["Cmd"], config["User"]) == (["/usr/bin/rapidmq"], ["serve"], "65532:65532")
    assert list(config["Volumes"]) == ["/var/lib/rapidmq"]
    assert run(program, "--version") == f"rapidmq {config['Labels']['org.opencontainers.image.version']}"
    run("skopeo", "copy", source, f"dir:{tmp_path}")
    [layer] = json.loads((tmp_path / "manifest.json").read_text())["layers"]
    with tarfile.open(tmp_path / layer["digest"].removeprefix("sha256:")) as tar:
        files = {f"/{one.name}" for one in tar if not one.isdir() and not one.name.startswith("usr/share/licenses/")}
        assert files == {"/usr/bin/rapidmq", *re.findall(r"(/\S+) \(0x", run("ldd", program))}
        assert {one.name for one in tar if one.uid or one.mode & 0o6022} == {"tmp", "var/lib/rapidmq"}
        assert tar.extractfile("usr/bin/rapidmq").read() == program.read_bytes()


def test_a_bare_run_prints_commands_that_work(docker):
    said = docker.sh("docker run --rm rapidmq", fails=True).replace("NAME", "broker.example.com")
    local, certificates, secure = re.findall(r"(?m)^ +docker run (.*)", said)
    docker.sh(f"docker run -d --name rapidmq {local}")
    wait_healthy(docker)
    docker.sh("echo kept | kcat -P -b 127.0.0.1 -t hello; docker rm --force rapidmq")
    docker.sh(f"docker run {certificates}; docker run -d --name rapidmq {secure}")
    wait_healthy(docker)
    assert docker.sh(f"docker run --rm --network host --volumes-from rapidmq rapidmq consume hello -o start -n 1 {ADMIN}") == "kept"


def test_the_first_broker_serves_under_the_default_profile(machine):
    begin, use = documented("container.md")
    machine.sh(begin)
    wait_healthy(machine)
    assert machine.sh(use).endswith("\nit works")
    assert 'driver="epoll"' in machine.sh("curl -sf localhost:9494/metrics")
    assert "seccomp.json" in machine.sh("docker logs rapidmq")
    process = f"/proc/{inspect(machine, 'Pid')}"
    status = set(machine.sh(f"cat {process}/status").splitlines())
    assert {"Uid:\t65532\t65532\t65532\t65532", "CapEff:\t0000000000000000", "Seccomp:\t2"} <= status
    assert "Read-only" in machine.sh(f"touch {process}/root/tmp/new", fails=True)
    stop(machine)
    machine.sh("docker rm rapidmq; docker run --rm -v rapidmq:/var/lib/rapidmq rapidmq check rapidmq-data")
    machine.sh(begin)
    wait_healthy(machine)
    assert machine.sh("kcat -C -b 127.0.0.1 -t hello -e -q") == "it works"


def test_the_secure_broker_is_healthy_and_needs_a_login(docker):
    begin, use = documented("container.md")
    docker.sh(begin)
    wait_healthy(docker)
    assert "at broker.example.com:9092" in docker.sh(use)
    assert "401" in docker.sh("curl -sSf --cacert ~/authority.pem https://broker.example.com:9494/v1/topics", fails=True)
    docker.sh("docker exec rapidmq rapidmq certs reload")


def test_the_profile_gives_io_uring_back(docker):
    docker.sh(*documented("container.md"))
    wait_healthy(docker)
    assert '"driver":"io-uring"' in docker.sh("docker logs rapidmq")
    with under_load(docker):
        docker.sh("docker kill rapidmq; docker wait rapidmq; docker start rapidmq")


@pytest.mark.parametrize("driver", ["io-uring", "epoll"])
def test_the_profile_has_every_call_of_the_program(docker, release, driver):
    strict = json.loads((release / "seccomp.json").read_text()) | {"defaultAction": "SCMP_ACT_KILL_PROCESS"}
    docker.sh("cat >/tmp/strict.json", input=json.dumps(strict))
    options = f"--security-opt seccomp=/tmp/strict.json -e RAPIDMQ_IO__DRIVER={driver} -v rapidmq:/var/lib/rapidmq"
    docker.sh(f"docker run --rm {options} rapidmq certs dev")
    start(docker, options, "serve --tls certs --login --kafka-advertise localhost --set pin-cores=true")
    for verb in ("topic create t -p 20", "produce t x", "consume t -o start -n 1", "user create anna", "config get",
                 "backup create nightly", "topic delete t"):
        docker.sh(f"docker exec rapidmq rapidmq {verb} {ADMIN}")
    for verb in ("doctor", "certs reload", "restore rapidmq-backups --data-dir restored --yes"):
        docker.sh(f"docker exec rapidmq rapidmq {verb}")
    stop(docker)


def test_a_frozen_broker_becomes_unhealthy(docker):
    start(docker, "--health-retries 1")
    docker.sh(f"kill -STOP {inspect(docker, 'Pid')}")
    docker.wait("docker ps | grep unhealthy")


def test_a_file_and_variables_win_over_the_defaults_of_the_image(docker):
    docker.sh("cat >/srv/my.toml", input='data-dir = "/var/lib/rapidmq/mine"\nkafka-listen = "127.0.0.1:7000"\n')
    start(docker, "-v /srv/my.toml:/my.toml:ro -v data:/var/lib/rapidmq -e RAPIDMQ_HTTP_LISTEN=127.0.0.1:7001", "serve -c /my.toml")
    docker.sh("docker exec rapidmq rapidmq produce hello x -b 127.0.0.1:7000")
    assert docker.sh("ls /var/lib/docker/volumes/data/_data") == "mine"
    assert "RAPIDMQ_KAFKA_LISTEN" in docker.sh("docker run --rm -e RAPIDMQ_KAFKA_LISTN=:1 rapidmq", fails=True)


def test_a_folder_of_root_is_refused_with_the_user_to_give_it_to(docker):
    volume = "-v /srv/data:/var/lib/rapidmq"
    assert "65532" in docker.sh(f"docker run --rm {volume} rapidmq serve --insecure", fails=True).partition("fix:")[2]
    docker.sh("chown 65532 /srv/data")
    start(docker, volume)


@pytest.mark.parametrize("options, command", [
    ("--user 12345:0", "serve --insecure"),
    ("-e RAPIDMQ_INSECURE=true -e RAPIDMQ_HTTP_INSECURE=true", ""),
    ("", "dev --insecure"),
])
def test_other_ways_to_start_work(docker, options, command):
    start(docker, options, command)
    docker.sh("docker exec rapidmq rapidmq produce hello x")


def test_mounted_authorities_are_trusted(docker):
    docker.sh("docker run --rm -v data:/var/lib/rapidmq rapidmq certs dev")
    start(docker, "-v data:/var/lib/rapidmq", "serve --tls certs --insecure")
    ask = "--rm --network container:rapidmq rapidmq config get --http https://localhost:9494"
    assert "fix:" in docker.sh(f"docker run {ask}", fails=True)
    docker.sh(f"docker run -v /var/lib/docker/volumes/data/_data/certs/authority.pem:/etc/ssl/certs/ca-certificates.crt:ro {ask}")


def test_compose_serves_containers_and_the_host(docker):
    assert "it works" in docker.sh(*documented("container.md")).splitlines()
    docker.sh("docker compose down; docker compose up --detach --wait broker")
    assert docker.sh("kcat -C -b 127.0.0.1 -t hello -e -q") == "it works"


def test_compose_replaces_the_broker_under_load(docker):
    docker.sh("docker compose up --detach --wait broker")
    before = docker.sh("docker ps --quiet")
    with under_load(docker):
        docker.sh(*documented("upgrade.md"))
    assert docker.sh("docker ps --quiet") != before


def test_compose_forms_a_cluster_rolls_it_and_replaces_a_volume(docker):
    begin, roll = documented("container.md")
    said = docker.sh(begin + roll)
    assert "it works" in said.splitlines() and said.count("the broker may stop") == 3
    compose = "docker compose -f compose.cluster.yaml"
    docker.sh(f"{compose} down; docker volume rm rapidmq-cluster_data1; {compose} up --detach --wait")
    assert docker.sh("timeout 60 docker run --rm --network host rapidmq consume hello -o start -n 1 -b localhost:9092") == "it works"
