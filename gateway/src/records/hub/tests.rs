//! Readers that wait together.
//!
//! Owns: the lifetime of shared waits.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#records.

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::{LocalSet, spawn_local, yield_now};

use super::Hub;

fn run(test: impl Future<Output = ()>) {
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    LocalSet::new().block_on(&runtime, test);
}

async fn hear(came: Option<oneshot::Receiver<()>>) {
    came.unwrap().await.unwrap();
}

fn place() -> (String, String) {
    ("orders".to_owned(), "0:7".to_owned())
}

#[test]
fn all_who_wait_at_a_place_are_woken_by_one_wait() {
    run(async {
        let (hub, begun) = (Rc::new(Hub::default()), Rc::new(Cell::new(0)));
        let (record, came) = oneshot::channel::<()>();
        let mut came = Some(came);
        let mut readers = Vec::new();
        for _ in 0..5 {
            let (hub, begun, came) = (Rc::clone(&hub), Rc::clone(&begun), came.take());
            readers.push(spawn_local(async move {
                let work = || {
                    begun.set(begun.get() + 1);
                    hear(came)
                };
                hub.wait(place(), Duration::from_secs(60), work).await;
            }));
            yield_now().await;
        }
        assert_eq!(begun.get(), 1);
        record.send(()).unwrap();
        for reader in readers {
            reader.await.unwrap();
        }
    });
}

#[test]
fn a_wait_ends_with_the_last_who_waits() {
    run(async {
        struct Noted(Rc<Cell<bool>>);
        impl Drop for Noted {
            fn drop(&mut self) {
                self.0.set(true);
            }
        }
        let (hub, ended) = (Hub::default(), Rc::new(Cell::new(false)));
        let noted = Noted(Rc::clone(&ended));
        let work = || async move {
            let _noted = noted;
            pending().await
        };
        hub.wait(place(), Duration::ZERO, work).await;
        yield_now().await;
        assert!(ended.get());
    });
}
