# The quick stages of CI. Changes no source.
verify:
    .ci/run format tests lint

# Brings the sources into shape.
fix:
    cargo clippy --all-targets --fix --allow-dirty --allow-staged
    cargo fmt

# A three-node cluster on this machine.
dev *ARGS:
    cargo run --release -- dev {{ARGS}}

# Load on a cluster that runs.
bench *ARGS:
    cargo run --release -- bench {{ARGS}}
