"""The deb and the rpm on a machine with a running systemd."""

import pytest

from load import under_load
from machine import documented, only, run

CONFIGURATION = "/etc/rapidmq/rapidmq.toml"
WRITE = "echo kept | kcat -P -b 127.0.0.1 -t hello"
READ = "kcat -C -b 127.0.0.1 -t hello -e -q"

# rpm does not see Debian's packages. This one declares a base system, so that rpm checks our requirements.
BASE_SPEC = """Name: base
Version: 1
Release: 1
Summary: base
License: none
Provides: glibc = %{glibc}, coreutils, util-linux, /bin/sh, /usr/sbin/useradd
%description
%files
"""


class Deb:
    def __init__(self, machine):
        self.sh = machine.sh

    def install(self, folder="release"):
        return self.sh(f"apt-get install --yes --allow-downgrades /mnt/{folder}/*_amd64.deb")

    start = install

    def remove(self):
        self.sh("apt-get remove --yes rapidmq")

    def changed_files(self):
        return self.sh("dpkg --verify rapidmq")


class Rpm:
    def __init__(self, machine):
        self.sh = machine.sh
        glibc = self.sh("getconf GNU_LIBC_VERSION").split()[1]
        self.sh(f"cd; cat >base.spec; rpmbuild -bb -D 'glibc {glibc}' base.spec; rpm -i rpmbuild/RPMS/*/base-*.rpm", input=BASE_SPEC)

    def install(self, folder="release"):
        said = self.sh(f"rpm --upgrade --oldpackage /mnt/{folder}/*.x86_64.rpm")
        assert "scriptlet failed" not in said
        return said

    def start(self, folder="release"):
        self.install(folder)
        self.sh("systemctl enable --now rapidmq")

    def remove(self):
        assert "scriptlet failed" not in self.sh("rpm --erase rapidmq")

    def changed_files(self):
        return self.sh("rpm --verify rapidmq")


@pytest.fixture(params=[Deb, Rpm])
def package(request, machine):
    return request.param(machine)


@pytest.fixture
def serving(machine):
    """A machine with the deb and one record."""
    Deb(machine).start()
    machine.sh(WRITE)
    return machine


def test_lintian_has_no_error_and_no_warning(release):
    run("lintian", "--allow-root", "--fail-on=error,warning", only(release, "*_amd64.deb"))


def test_shellcheck_accepts_the_scripts_of_both_packages(release):
    for name in ("postinst", "prerm", "postrm"):
        run("shellcheck", "-", input=run("dpkg-deb", "--info", only(release, "*_amd64.deb"), name))
    for name in ("postin", "preun", "postun"):
        run("shellcheck", "--shell=sh", "-", input=run("rpm", "-qp", f"--queryformat=%{{{name}}}", only(release, "*.x86_64.rpm")))


def test_the_deb_serves_after_one_command(machine):
    said = machine.sh(*documented("install.md"))
    assert "RapidMQ is running" in said and said.endswith("\nit works")
    assert machine.service("UnitFileState") == "enabled"
    assert {line.split()[3] for line in machine.sh("ss -Hltn").splitlines()} == {"127.0.0.1:9092", "127.0.0.1:9494"}


def test_the_rpm_serves_after_two_commands(machine):
    Rpm(machine)
    assert "digests OK" in machine.sh("rpm --checksig *.x86_64.rpm")
    said = machine.sh(*documented("install.md"))
    assert "systemctl enable --now rapidmq" in said and said.endswith("\nit works")


def test_a_package_brings_manual_pages_and_completions(machine, package):
    package.install()
    assert "kafka\\-listen" in machine.sh("zcat /usr/share/man/man1/rapidmq-serve.1.gz")
    machine.sh(". /usr/share/bash-completion/completions/rapidmq; complete -p rapidmq")
    machine.sh("ls /usr/share/zsh/*/_rapidmq /usr/share/fish/vendor_completions.d/rapidmq.fish")


def test_the_service_is_confined_and_still_has_io_uring(serving):
    assert serving.sh("systemd-analyze verify --man=no rapidmq.service") == ""
    serving.sh("systemd-analyze security --threshold=17 rapidmq.service")
    process = f"/proc/{serving.service('MainPID')}"
    assert {"CapEff:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"} <= set(serving.sh(f"cat {process}/status").splitlines())
    assert serving.sh(f"stat -c %U:%a {process} /var/lib/rapidmq").split() == ["rapidmq:555", "rapidmq:700"]
    assert 'driver="io-uring"' in serving.sh("curl -sf localhost:9494/metrics")
    for place in ("etc/rapidmq", "tmp"):
        assert "Read-only" in serving.sh(f"touch {process}/root/{place}/new", fails=True)


def test_the_service_uses_epoll_where_io_uring_is_filtered(serving):
    serving.sh("systemctl edit --stdin rapidmq; systemctl restart rapidmq", input="[Service]\nSystemCallFilter=~io_uring_setup\n")
    assert 'driver="epoll"' in serving.sh("curl -sf localhost:9494/metrics")
    assert serving.sh(f"{WRITE}; {READ}") == "kept\nkept"


def test_the_watchdog_is_fed_and_restarts_a_frozen_broker(serving):
    fed = serving.service("WatchdogTimestampMonotonic")
    serving.wait(f"[ $(systemctl show -P WatchdogTimestampMonotonic rapidmq) -gt {fed} ]")
    assert serving.service("NRestarts") == "0"
    serving.sh("systemctl kill --signal=STOP rapidmq")
    serving.wait("[ $(systemctl show -P NRestarts rapidmq) = 1 ] && systemctl is-active rapidmq")
    assert "Watchdog timeout" in serving.journal()
    assert serving.sh(READ) == "kept"


def test_the_service_asks_before_it_stops_and_announces_a_member(serving):
    serving.sh("systemctl restart rapidmq")
    assert "the stop goes on, although" in serving.journal()
    serving.sh(f"""ip link add lan type veth peer name far; ip address add 10.9.0.1/24 dev lan; ip link set lan up; ip link set far up
        echo 'peer-listen = "0.0.0.0:9393"' >>{CONFIGURATION}; systemctl restart rapidmq; rapidmq cluster invite""")
    # The helper joins the group only if the unit lets it list the interfaces.
    serving.wait("ip maddress show dev lan | grep 224.0.0.251")
    serving.sh("systemctl stop rapidmq")
    assert serving.service("Result") == "success"


def test_the_wizard_secures_the_service(serving):
    serving.sh(*documented("install.md"))
    assert "401" in serving.sh("curl -sSf localhost:9494/v1/topics", fails=True)
    serving.sh("rapidmq certs reload --data-dir /var/lib/rapidmq; systemctl reload rapidmq")
    serving.wait("journalctl -u rapidmq | grep SIGHUP")
    # The check before a restart must be able to read the wizard's files.
    before = serving.service("MainPID")
    serving.sh("dpkg --install *_amd64.deb; rapidmq health")
    assert serving.service("MainPID") != before


def test_every_commented_key_of_the_configuration_works(serving):
    serving.sh(f"""rapidmq certs dev /etc/rapidmq/certs --host broker.example.com; chown rapidmq /etc/rapidmq/certs/broker.pem
                   sed -i -E 's/^#([a-z])/\\1/' {CONFIGURATION}; systemctl restart rapidmq; test -s /var/lib/rapidmq/admin-password""")


def test_another_data_directory_must_be_allowed(serving):
    serving.sh(*documented("install.md"))
    assert serving.sh(READ) == "kept"
    serving.sh("systemctl revert rapidmq")
    serving.sh("systemctl restart rapidmq", fails=True)
    assert "ReadWritePaths=/srv/rapidmq" in serving.journal()


def test_a_backup_is_restored_into_the_service(serving):
    serving.sh("cd; rapidmq backup create nightly; rapidmq produce hello later")
    serving.sh(*documented("install.md"))
    assert serving.sh(READ) == "kept"


def test_a_taken_port_does_not_break_the_installation(machine):
    machine.sh("systemd-run --unit=other --socket-property=ListenStream=127.0.0.1:9092 true")
    assert "RapidMQ is installed, but it does not run" in Deb(machine).install()
    assert "Address already in use" in machine.journal()
    machine.sh("systemctl stop other.socket")
    machine.wait("rapidmq health")


def test_a_package_works_without_a_running_systemd(machine, package):
    machine.sh("mount -t tmpfs tmpfs /run/systemd")
    [start] = [line.partition(":")[2] for line in package.install().splitlines() if "Start it" in line]
    machine.sh(f"setsid --fork {start} >/tmp/log 2>&1")
    machine.wait("rapidmq health")
    assert machine.sh(f"{WRITE}; {READ}") == "kept"
    package.remove()


def test_an_upgrade_under_load_keeps_records_and_configuration(machine, package, program):
    package.start("previous")
    edited = machine.sh(f"echo 'rack = \"mine\"' >>{CONFIGURATION}; cat {CONFIGURATION}")
    with under_load(machine):
        machine.sh(documented("upgrade.md")[isinstance(package, Rpm)])
    running = f"/proc/{machine.service('MainPID')}/exe"
    assert machine.sh(f"cmp {running} {program.name}; readlink {running}") == "/usr/bin/rapidmq"
    assert machine.journal().count('"message":"stopped"') == 1
    assert machine.sh("cat /etc/rapidmq/*") == edited
    assert "mine" in machine.sh("rapidmq config get rack")
    assert machine.service("UnitFileState") == "enabled"
    assert package.changed_files() == ""


def test_an_upgrade_and_a_downgrade_leave_a_disabled_service_alone(machine, package):
    package.start("previous")
    machine.sh("systemctl disable --now rapidmq")
    for folder in ("release", "previous"):
        package.install(folder)
        assert (machine.service("ActiveState"), machine.service("UnitFileState")) == ("inactive", "disabled")


def test_the_old_broker_keeps_running_if_the_new_one_refuses_the_file(machine, package):
    package.start("previous")
    before = machine.service("MainPID")
    machine.sh(f"echo 'pin-coers = true' >>{CONFIGURATION}")
    said = package.install()
    assert "pin-cores" in said and "The old RapidMQ keeps running" in said
    assert machine.service("MainPID") == before


def test_a_removal_keeps_data_and_configuration_for_the_next_installation(machine, package):
    package.start()
    machine.sh(f"{WRITE}; echo 'rack = \"mine\"' >>{CONFIGURATION}")
    package.remove()
    assert machine.sh("ss -Hltn; find /usr /etc/systemd -name '*rapidmq*'") == ""
    package.start()
    assert machine.sh(READ) == "kept"
    assert "mine" in machine.sh("rapidmq config get rack")
    assert machine.service("UnitFileState") == "enabled"


@pytest.mark.parametrize("answer", ["yes", "no", ""])
def test_a_purge_asks_and_deletes_only_after_a_yes(serving, answer):
    said = serving.sh("DEBIAN_FRONTEND=teletype script -qec 'dpkg --purge rapidmq' /dev/null", input=f"{answer}\n")
    assert "Delete all data of RapidMQ?" in said
    serving.sh("test ! -e /etc/rapidmq")
    serving.sh("test -e /var/lib/rapidmq", fails=answer == "yes")


def test_a_purge_that_cannot_ask_keeps_the_data(serving):
    assert "stay in /var/lib/rapidmq" in serving.sh("apt-get purge --yes rapidmq")
    Deb(serving).install()
    assert serving.sh(READ) == "kept"


def test_a_script_can_agree_to_the_deletion(serving):
    serving.sh("touch /srv/mine /etc/rapidmq/key; ln -s /srv /var/lib/rapidmq/link")
    serving.sh(*documented("install.md"))
    serving.sh("test ! -e /var/lib/rapidmq; ls /srv/mine /etc/rapidmq/key")
    # The answer must not apply to a later installation.
    assert serving.sh("debconf-show rapidmq") == ""
