"""The chart on a real control plane, with a real broker in its pod."""

import json

import pytest

from broker import wait_until
from cluster import control_plane
from kubelet import POD_IP
from machine import documented

UPGRADE = "helm upgrade --install --create-namespace --reuse-values rapidmq deploy/helm/rapidmq"
EXEC = "kubectl -n rapidmq exec rapidmq-0 -- rapidmq"
KCAT = "kcat -m 30 -X ssl.endpoint.identification.algorithm=https -b rapidmq.rapidmq.svc:9092"
AS_ADMIN = '-X security.protocol=sasl_ssl -X ssl.ca.location=ca.crt -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=admin -X sasl.password="$(cat password)"'
READ = "-C -t hello -c 1"


@pytest.fixture
def cluster(tmp_path):
    with control_plane(tmp_path) as made:
        yield made


def save(cluster, name, key):
    (cluster.home / key).write_text(cluster.secret(name)[key])
    return key


def define_monitoring_kinds(cluster):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind in ("ServiceMonitor", "PrometheusRule"):
        group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
        cluster.sh("kubectl create -f -", input=json.dumps({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}}))
        wait_until(f"{kind} is served", lambda: plural in cluster.sh("kubectl api-resources || true"), 120, 0.5)


def scrape(cluster):
    """Reads the metrics with the settings of the ServiceMonitor."""
    [endpoint] = cluster.get("servicemonitor", "rapidmq")["spec"]["endpoints"]
    [port] = [port["port"] for service in cluster.get("services")["items"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"]]
    tls = endpoint["tlsConfig"]
    if "cert" in tls:
        login = f"--cert {save(cluster, **tls['cert']['secret'])} --key {save(cluster, **tls['keySecret'])}"
    else:
        login = f"--oauth2-bearer $(cat {save(cluster, **endpoint['authorization']['credentials'])})"
    return cluster.sh(f"curl -fsS --cacert {save(cluster, **tls['ca']['secret'])} {login} -H 'Host: {POD_IP}:{port}' "
                      f"{endpoint['scheme']}://{tls['serverName']}:{port}{endpoint['path']}")


def test_the_documented_install_serves_clients_and_prometheus(cluster):
    define_monitoring_kinds(cluster)
    assert "it works" in cluster.sh("".join(documented("kubernetes.md")))
    assert cluster.sh(f"{KCAT} {AS_ADMIN} {READ}") == "it works\n"
    assert f"broker 1 at {cluster.pod.host}:9092" in cluster.sh(f"{KCAT} {AS_ADMIN} -L")
    assert cluster.pod.said("serving")["driver"] == "epoll"
    assert "rapidmq_phase 1" in scrape(cluster)
    console = "curl -fsS --cacert ca.crt https://rapidmq.rapidmq.svc:9494/v1/topics"
    assert "401" in cluster.sh(console, fails=True)
    assert "hello" in cluster.sh(f'{console} -u "admin:$(cat password)"')
    assert "hello" in cluster.sh('curl -fsS http://localhost:9494/v1/topics -u "admin:$(cat password)"')

    # The upgrade has renewed the certificate and left the pod alone.
    assert cluster.current_pod()["metadata"]["uid"] == cluster.pod.metadata["uid"]
    cluster.pod.project_volumes()
    cluster.sh(f"{EXEC} certs reload")
    assert cluster.secret("rapidmq-tls")["tls.crt"] in cluster.sh(f"openssl s_client -connect {POD_IP}:9092")


def test_data_and_logins_survive_a_bad_value_an_upgrade_and_a_new_installation(cluster):
    cluster.sh(f"{UPGRADE} --set resources.limits.cpu=1,resources.limits.memory=1Gi")
    pod = cluster.roll_out()
    assert pod.said("serving")["cores"] == 1
    assert pod.said("share of each core")["tails"] == pytest.approx(0.09 * 2**30)
    save(cluster, "rapidmq-tls", "ca.crt")
    save(cluster, "rapidmq-admin", "password")
    cluster.sh(f"{EXEC} produce hello kept")

    cluster.sh(f"{UPGRADE} --set config.storage.cache-memory=128Mi")
    assert cluster.start_pod().process.wait(timeout=60) == 2
    assert "did you mean `128MiB`?" in cluster.pod.log()
    cluster.sh(f"{UPGRADE} --set config.storage.cache-memory=128MiB,resources.limits.cpu=2,external.host=mq.example")
    cluster.roll_out()
    assert "broker 1 at mq.example:9094" in cluster.sh(f"{KCAT} {AS_ADMIN} -b mq.example:9094 -L")
    assert cluster.sh(f"{KCAT} {AS_ADMIN} -b mq.example:9094 {READ}") == "kept\n"

    # OpenShift gives the pod another user in another namespace; only fsGroup opens the volume then.
    cluster.sh(f"helm uninstall rapidmq; {UPGRADE} --set podSecurityContext.runAsUser=1000680000")
    cluster.roll_out()
    save(cluster, "rapidmq-admin", "password")
    assert cluster.sh(f"{KCAT} {AS_ADMIN} {READ}") == "kept\n"


def test_the_documented_manifests_work_without_helm(cluster):
    cluster.sh(*documented("kubernetes.md"))
    cluster.sh(f"{EXEC} produce hello plain")
    # Service links are on in a pod that does not turn them off.
    cluster.sh("""kubectl patch statefulset rapidmq -p '{"spec":{"template":{"spec":{"enableServiceLinks":true}}}}'""")
    assert "Kubernetes" in cluster.roll_out().said("RAPIDMQ_SERVICE_PORT_CONSOLE")["message"]
    save(cluster, "rapidmq-tls", "ca.crt")
    save(cluster, "rapidmq-admin", "password")
    assert cluster.sh(f"{KCAT} {AS_ADMIN} {READ}") == "plain\n"


def test_the_modes_insecure_and_certificate_serve_clients_on_io_uring(cluster):
    define_monitoring_kinds(cluster)
    profile = "--set=podSecurityContext.seccompProfile.{type=Localhost,localhostProfile=seccomp.json}"
    cluster.sh(f"{UPGRADE} {profile} --set security.mode=insecure --set-string 'listenHost=[::]'")
    pod = cluster.roll_out()
    assert pod.said("serving")["driver"] == "io-uring"
    cluster.sh(f"""echo open | {KCAT} -P -t hello
        rapidmq certs dev --host rapidmq.rapidmq.svc --host {pod.host}
        for name in broker client; do
            kubectl create secret generic $name --from-file=tls.{{crt,key}}=certs/$name.pem --from-file=ca.crt=certs/authority.pem
        done
        {UPGRADE} --set security.mode=certificate,security.tlsSecret=broker,config.super-users=User:CN=client \
            --set monitoring.serviceMonitor=true,monitoring.secret=client""")
    cluster.roll_out()
    assert cluster.sh(f"{KCAT} -F certs/librdkafka.conf {READ}") == "open\n"
    assert "certificate" in cluster.sh(f"{EXEC} topic list", fails=True).lower()
    assert "rapidmq_phase 1" in scrape(cluster)
