//! Runs tests once on each driver.
//!
//! Owns: the macro, for the tests of `shards` and `control`.
//! Never: is part of the product.
//! Invariants: a test that is missing from its list is dead code, which the lints refuse.
//! Source: ADR-0028.

/// Makes two tests of each function that takes a `Driver`.
macro_rules! on_both_drivers {
    ($($name:ident),+ $(,)?) => {
        mod on_io_uring {
            $(#[test] fn $name() { super::$name(super::Driver::IoUring); })+
        }
        mod on_epoll {
            $(#[test] fn $name() { super::$name(super::Driver::Epoll); })+
        }
    };
}
