"""The advertised address, on machines with and without a network."""

import pytest

from network import Network
from plain import Plain, refused

SMALL = ["--set", "storage.ballast=0"]


def told(home, network, *flags):
    """The advertised address, and the broker's log."""
    with Plain(home, "serve", *SMALL, *flags, network=network) as broker:
        broker.serves()
        listed = broker.cli("cat", "-L", "-b", "127.0.0.1:9092" if "[::1]:9092" not in flags else "[::1]:9092")
        assert listed.returncode == 0, listed.stderr
        broker.stop()
        return listed.stdout.splitlines()[1].split()[3], broker


@pytest.fixture
def network():
    with Network() as made:
        yield made


def test_a_listener_on_every_interface_is_told_as_an_address_that_can_be_reached(tmp_path, network):
    every = ["--kafka-listen", "0.0.0.0:9092", "--insecure"]
    address, broker = told(tmp_path, network, *every)
    assert address == "127.0.0.1:9092"
    assert broker.said(f"advertising {address}: ")[0]["why"] == "this machine has no other address"
    network.add_interface("lan", "10.7.0.5/24")
    address, broker = told(tmp_path, network, *every)
    assert address == "10.7.0.5:9092"
    assert "first network" in broker.said(f"advertising {address}: ")[0]["why"]
    network.add_interface("wan", "10.8.0.5/24")
    network.ip("route", "add", "default", "via", "10.8.0.1")
    for listen in ("0.0.0.0:9092", "[::]:9092", "PLAINTEXT://:9092"):
        address, broker = told(tmp_path, network, "--kafka-listen", listen, "--insecure")
        assert address == "10.8.0.5:9092"
        assert "default route" in broker.said(f"advertising {address}: ")[0]["why"]


def test_what_is_configured_is_told_as_it_is_written(tmp_path, network):
    for flags, address in [
        (["--kafka-listen", "[::1]:9092"], "[::1]:9092"),
        (["--kafka-listen", "localhost:9092"], "localhost:9092"),
        (["--kafka-advertise", "PLAINTEXT://broker-1.example:19092"], "broker-1.example:19092"),
        (["--kafka-advertise", "broker-1.example"], "broker-1.example:9092"),
        (["--kafka-advertise", "[2001:db8::1]:0"], "[2001:db8::1]:9092"),
    ]:
        assert told(tmp_path, network, *flags)[0] == address


def test_an_address_of_this_machine_only_is_told_with_a_warning(tmp_path, network):
    flags = ["--kafka-listen", "0.0.0.0:9092", "--insecure", "--kafka-advertise", "localhost:9092"]
    address, broker = told(tmp_path, network, *flags)
    assert address == "localhost:9092" and broker.said("clients on other machines are told to connect to themselves")


@pytest.mark.parametrize("flag, value, why", [
    ("--kafka-advertise", "0.0.0.0:9092", "every address of a machine"),
    ("--kafka-advertise", "[::]:9092", "every address of a machine"),
    ("--kafka-advertise", "[fe80::1%eth0]:9092", "link-local"),
    ("--kafka-advertise", "SASL_SSL://broker:9092", "--tls and --login"),
    ("--kafka-advertise", "2001:db8::1", "is not a host"),
    ("--kafka-listen", "0.0.0.0", "there is no port"),
])
def test_what_means_nothing_to_a_client_is_refused_with_the_reason(tmp_path, flag, value, why):
    code, said, _ = refused(tmp_path, "serve", flag, value)
    assert code == 2 and why in said, said
    assert not list(tmp_path.iterdir())
