//! Hosts files, firmware and answers that must not be mistaken for others.

use super::{Cloud, frontend_address, plain_address, pod_name};

#[test]
fn only_the_pods_own_entry_in_a_kubelets_file_is_its_name() {
    let own = "10.1.0.7".parse().unwrap();
    let head = "# Kubernetes-managed hosts file.\n10.1.0.8\tdb.x.svc.corp\n";
    let entry = "10.1.0.7\tmq-0.mq.x.svc.corp\tmq-0\n";
    assert_eq!(
        pod_name(&format!("{head}{entry}"), own),
        Some("mq-0.mq.x.svc.corp")
    );
    assert_eq!(pod_name(entry, own), None);
    // The name of a Deployment's pod is not in the cluster's DNS.
    assert_eq!(pod_name(&format!("{head}10.1.0.7\tmq-5d9c\n"), own), None);
}

#[test]
fn a_vendor_that_also_has_a_cloud_is_not_that_cloud() {
    for vendor in ["Microsoft Corporation", "Google", ""] {
        assert_eq!(Cloud::of_firmware(|_| vendor.to_owned()), None);
    }
}

#[test]
fn an_answer_that_is_useless_to_clients_is_no_address() {
    for answer in ["", "<html>", "0.0.0.0", "127.0.0.1", "224.0.0.1", "{}"] {
        assert_eq!(plain_address(answer).or(frontend_address(answer)), None);
    }
}
