//! The life of a ready file.

use serde_json::json;

use super::ReadyFile;

#[test]
fn it_appears_whole_and_goes_with_the_broker() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("ready");
    std::fs::write(&path, "of a killed broker").unwrap();
    let mut ready = ReadyFile::prepare(&path).unwrap();
    assert!(!path.exists());
    ready
        .publish(&json!({ "kafka": "127.0.0.1:9", "pid": 1 }))
        .unwrap();
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(
        text.starts_with(r#"{"kafka":"127.0.0.1:9","pid":"#),
        "{text}"
    );
    drop(ready);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}

#[test]
fn a_start_that_fails_leaves_nothing_behind() {
    let home = tempfile::tempdir().unwrap();
    drop(ReadyFile::prepare(&home.path().join("ready")).unwrap());
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}

#[test]
fn what_is_no_ordinary_file_keeps_its_place() {
    let home = tempfile::tempdir().unwrap();
    let link = home.path().join("stdout");
    std::os::unix::fs::symlink("/dev/null", &link).unwrap();
    assert!(ReadyFile::prepare(&link).is_err());
    assert!(ReadyFile::prepare(home.path()).is_err());
    assert!(link.is_symlink());
}
