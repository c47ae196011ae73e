//! Compiles the `.proto` files with a compiler written in Rust, so that no `protoc` has to be installed.

use std::error::Error;
use std::path::Path;

use prost::Message;

const PROTOS: [&str; 12] = [
    "proto/zyflow/v1/types.proto",
    "proto/zyflow/v1/propose.proto",
    "proto/zyflow/v1/queue.proto",
    "proto/zyflow/v1/query.proto",
    "proto/zyflow/v1/watch.proto",
    "proto/zyflow/v1/replay.proto",
    "proto/zyflow/v1/admin.proto",
    "proto/zyflow/v1/backup.proto",
    "proto/zyflow/v1/join.proto",
    "proto/zyflow/v1/auth.proto",
    "proto/zyflow/v1/git.proto",
    "proto/zyflow/v1/sync.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(PROTOS, ["proto"])?;
    std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("descriptors.bin"), descriptors.encode_to_vec())?;
    let large =
        ["task", "conflict", "found", "queue"].map(|answer| format!(".zyflow.v1.QueryResponse.answer.{answer}"));
    let builder = large.into_iter().fold(tonic_prost_build::configure(), tonic_prost_build::Builder::boxed);
    builder
        .boxed(".zyflow.v1.ProposeRequest.extension")
        .boxed(".zyflow.v1.QueryRequest.query.queue")
        .btree_map(".zyflow.v1.Trunk")
        .compile_fds(descriptors)?;
    Ok(())
}
