//! The console is in the program.
//!
//! Owns: the responses that a browser gets.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#console.

use super::*;

const PLAIN: Browser<'_> = Browser { takes: "", has: "" };

fn text(answer: &Answer) -> String {
    String::from_utf8(answer.text.to_vec()).unwrap()
}

#[test]
fn links_of_every_page_lead_to_files_that_there_are() {
    for (path, base) in [
        ("/", "./"),
        ("/topics", "./"),
        ("/topics/orders", "../"),
        ("/a/b/c", "../../"),
    ] {
        let page = text(&page(path));
        assert!(page.contains(&format!("<base href=\"{base}\">")), "{page}");
        let links = page.split("=\"./").skip(1);
        let links: Vec<&str> = links.filter_map(|rest| rest.split('"').next()).collect();
        assert!(links.len() >= 3, "a script, a style and an icon: {links:?}");
        // The base itself leads nowhere.
        for link in links.into_iter().filter(|link| !link.is_empty()) {
            assert!(file(&format!("/{link}"), PLAIN).is_some(), "{link}");
        }
    }
}

#[test]
fn a_browser_that_has_a_file_does_not_get_it_again() {
    let script = FILES
        .iter()
        .find(|file| file.path.ends_with(".js"))
        .unwrap();
    let packed = Browser {
        takes: "gzip, br",
        has: "",
    };
    let known = Browser {
        takes: "gzip",
        has: script.tag,
    };
    assert!(file(script.path, packed).unwrap().text.len() < unpack(script).len());
    assert_eq!(
        text(&file(script.path, PLAIN).unwrap()).as_bytes(),
        unpack(script)
    );
    let answer = file(script.path, known).unwrap();
    assert_eq!((answer.status, answer.text.len()), (304, 0));
}
