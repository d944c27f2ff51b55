//! Makes the code of gRPC messages and the descriptor that reflection shows.
//!
//! Owns: `rapidmq.v1.rs` and `descriptor.bin` in `gateway/src/grpc/generated`.
//! Never: runs in a build of the broker.
//! Invariants: the same files give the same code.
//! Source: docs/design/gateway.md#grpc.

use std::error::Error;
use std::fs;

use prost::Message;

fn main() -> Result<(), Box<dyn Error>> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"));
    let files = protox::compile([format!("{folder}/rapidmq/v1/records.proto")], [folder])?;
    let target = format!("{folder}/../src/grpc/generated");
    fs::create_dir_all(&target)?;
    fs::write(format!("{target}/descriptor.bin"), files.encode_to_vec())?;
    tonic_prost_build::configure()
        .build_client(false)
        .out_dir(target)
        .compile_fds(files)?;
    Ok(())
}
