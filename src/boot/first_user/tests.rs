//! The first user's password.
//!
//! Owns: the leftovers of an interrupted start.
//! Never: part of the product.
//! Invariants: a folder of its own each time.
//! Source: docs/design/security.md#authentication.

use std::os::unix::fs::PermissionsExt as _;

use super::*;

#[test]
fn a_password_that_was_written_before_its_user_was_made_is_used_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let first = password(folder.path()).expect("written");
    assert_eq!(password(folder.path()).expect("read"), first);
    let path = password_file(folder.path());
    let mode = fs::metadata(&path).expect("there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    // Its bytes may not have been on the disk when the power went.
    fs::write(&path, "").expect("cut");
    let second = password(folder.path()).expect("written anew");
    assert!(second.len() == first.len() && second != first);
}
