"""The rendered chart, against schemas and the rest of the repository."""

import json
import tomllib

import pytest
import yaml

from broker import ROOT
from deploy_tools import CHART, tool

EVERYTHING = {
    "image": {"pullSecrets": ["registry"]}, "storage": {"className": "fast"}, "listenHost": "[::]",
    "external": {"host": "mq.example", "sourceRanges": ["192.0.2.0/24"], "annotations": {"a": "1"}},
    "monitoring": {"dashboards": True}, "podLabels": {"team": "7"}, "podAnnotations": {"a": "true"},
    "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}], "priorityClassName": "high",
    "extraEnv": [{"name": "RAPIDMQ_LOG", "value": "debug"}], "extraVolumes": [{"name": "more", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
}
VARIANTS = [{}, EVERYTHING, {"security": {"mode": "insecure"}}, {"external": {"host": "192.0.2.1", "type": "NodePort", "port": 30094}},
            {"security": {"mode": "certificate", "tlsSecret": "own"}, "config": {"super-users": "User:CN=a"}},
            {"replicas": 3}, EVERYTHING | {"replicas": 5}, {"replicas": 3, "external": {"host": "192.0.2.1", "type": "NodePort", "port": 30090}}]


def render(home, values, name="mq", **options):
    return tool(home, "helm", "template", name, CHART, "--values", "-", input=json.dumps(values), **options)


def objects(text, kind):
    return [one for one in yaml.safe_load_all(text) if one and one["kind"] == kind]


@pytest.mark.parametrize("version", ["1.30", "1.34", "1.37"])
def test_every_variant_meets_the_schemas(tmp_path, version):
    check = ["kubernetes-validate", "--strict", "-k", version, "all.yaml"]
    (tmp_path / "all.yaml").write_text("".join(render(tmp_path, values) for values in VARIANTS))
    assert "WARN" not in tool(tmp_path, *check)
    (tmp_path / "all.yaml").write_text(render(tmp_path, {"tolerations": [{"operater": "Exists"}]}))
    tool(tmp_path, *check, fails=True)


def test_the_chart_and_the_rendered_manifests_are_current(tmp_path):
    tool(tmp_path, "helm", "lint", "--strict", CHART)
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version
    rendered = tool(tmp_path, ROOT / "deploy/kubernetes/render")
    assert rendered == (ROOT / "deploy/kubernetes/rapidmq.yaml").read_text()
    assert not objects(rendered, "Secret")


def test_a_packaged_chart_has_the_rules_and_dashboards(tmp_path):
    tool(tmp_path, "helm", "package", CHART)
    text = tool(tmp_path, "helm", "template", *tmp_path.glob("*.tgz"), "--set=monitoring.rules=true,monitoring.dashboards=true")
    assert objects(text, "PrometheusRule")[0]["spec"] == yaml.safe_load((ROOT / "deploy/prometheus/rules.yml").read_text())
    dashboards = {f"rapidmq-{path.name}": path.read_text() for path in (ROOT / "deploy/grafana").iterdir()}
    assert dashboards in [one["data"] for one in objects(text, "ConfigMap")]


def test_large_numbers_false_and_quotes_reach_the_broker_unchanged(tmp_path):
    config = {"storage.cache-memory": 2_000_000_000, "topic": {"auto-create": False}, "storage.ballast": 0, "console.name": '"a" <b>\\'}
    text = objects(render(tmp_path, {"security": {"mode": "insecure"}, "config": config}), "ConfigMap")[0]["data"]["rapidmq.toml"]
    config["topic.auto-create"] = config.pop("topic")["auto-create"]
    assert tomllib.loads(text).items() >= config.items()
    tool(tmp_path, "rapidmq", "config", "check", "/dev/stdin", input=text)


def test_the_longest_release_name_gives_valid_names(tmp_path):
    text = render(tmp_path, EVERYTHING | {"replicas": 9}, name="x" * 53)
    assert len(objects(text, "StatefulSet")[0]["metadata"]["name"]) <= 52
    assert max(len(one["metadata"]["name"]) for one in objects(text, "Service")) <= 63


def test_each_pod_of_a_cluster_has_the_node_port_that_it_advertises(tmp_path):
    text = render(tmp_path, {"replicas": 3, "external": {"host": "mq.example", "type": "NodePort", "port": 30090}})
    outer = [one["spec"] for one in objects(text, "Service") if one["spec"].get("type") == "NodePort"]
    ports = {one["selector"]["statefulset.kubernetes.io/pod-name"]: one["ports"][0]["nodePort"] for one in outer}
    assert ports == {"mq-rapidmq-0": 30090, "mq-rapidmq-1": 30091, "mq-rapidmq-2": 30092}
    assert "advertise=mq.example:3009$(POD_INDEX)" in text


@pytest.mark.parametrize("name", ["compose.yaml", "compose.cluster.yaml"])
def test_compose_accepts_the_file(tmp_path, name):
    tool(tmp_path, "docker-compose", "--file", ROOT / "deploy/container" / name, "config", "--quiet")


@pytest.mark.parametrize("values, explanation", [
    ({"replicas": 2}, "replicas"),
    ({"replicas": 3, "config": {"broker-id": 7}}, "its own id"),
    ({"replicas": 3, "external": {"host": "192.0.2.1"}}, "POD.HOST"),
    ({"replicas": 3, "external": {"host": "mq.example", "type": "NodePort", "port": 30094}}, "ends in 0"),
    ({"replicas": 3, "security": {"mode": "certificate", "tlsSecret": "own"}, "config": {"super-users": "User:CN=a"}}, "tls-combined.pem"),
    ({"security": {"mode": "pasword"}}, "'password'"),
    ({"security": {"mode": "certificate"}}, "security.tlsSecret"),
    ({"security": {"mode": "insecure"}, "external": {"host": "mq.example"}}, "no TLS and no login"),
    ({"config": {"login": False}}, "config.login is set by the chart"),
    ({"resources": None}, "every CPU of the node"),
    ({"monitoring": {"serviceMonitor": True}}, "monitoring.secret"),
])
def test_bad_values_are_refused_before_the_installation(tmp_path, values, explanation):
    assert explanation in render(tmp_path, values, fails=True)
