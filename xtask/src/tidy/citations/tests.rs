//! Citations against a tree with one design page, one ADR, one picture and one test.

use crate::tidy::tests::findings_of;

const CODE: &str = "k/src/a.rs";
const PAGE: &str = "docs/design/other.md";

fn check(path: &str, text: &str) -> Vec<String> {
    let exists = |path: &str| ["docs/log.svg", "k/src/tests.rs"].contains(&path);
    findings_of(
        |sources, findings| super::check(sources, &exists, findings),
        &[
            (
                "docs/design/log.md",
                "# Log\n## Torn, or `corrupt`\n**I1** Once.\n```sh\n# comment\n```\n",
            ),
            ("docs/adr/0001-first.md", ""),
            ("k/src/tests.rs", "fn a_block_is_written_once() {}"),
            (path, text),
        ],
    )
}

#[test]
fn citations_that_exist_pass() {
    for (path, text) in [
        (
            CODE,
            "//! Source: docs/design/log.md#torn-or-corrupt (I1), ADR-0001.",
        ),
        (
            CODE,
            "// See docs/design/log.md and https://example.org/a.md for S3.",
        ),
        (
            PAGE,
            "# Top\n[a](log.md#log) [b](#top) ![c](../log.svg) [d](https://example.org)",
        ),
        (PAGE, "`a_block_is_written_once` in `k/src/tests.rs`"),
    ] {
        assert_eq!(check(path, text), Vec::<String>::new());
    }
}

#[test]
fn each_kind_of_dead_citation_is_found() {
    for (path, text, fault) in [
        (CODE, "/// See notes.md 2.3.", "`notes.md` is not in"),
        (
            CODE,
            "fix(\"read docs/gone.md\")",
            "`docs/gone.md` is not in",
        ),
        (CODE, "// docs/design/log.md#comment", "no heading #comment"),
        (
            CODE,
            "//! Source: KIP-98,\n//! docs/design/log.md.",
            "needs a heading",
        ),
        (CODE, "// ADR-0002", "no ADR-0002"),
        (CODE, "// Written once (I2).", "the invariant I2"),
        (PAGE, "[`a`](../log.md)", "`docs/log.md` is not in"),
        (PAGE, "[a](#top)", "no heading #top"),
        (PAGE, "`k/src/gone.rs`", "`k/src/gone.rs` is not in"),
        (PAGE, "`a_block_is_written_twice`", "no test"),
    ] {
        let found = check(path, text);
        assert!(
            matches!(&found[..], [only] if only.contains(fault)),
            "{text}: {found:?}"
        );
    }
}
