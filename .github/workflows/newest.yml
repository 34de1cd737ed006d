# Cargo.lock does not apply to applications that use the libraries, so they get the newest version of each dependency.
name: newest

on:
  push:
    branches: [main]
  # New versions appear without a commit.
  schedule:
    - cron: "41 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0
  # Also take the versions that need a newer compiler than `rust-version`.
  CARGO_RESOLVER_INCOMPATIBLE_RUST_VERSIONS: allow

jobs:
  newest:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
      - run: rm Cargo.lock
      - name: Check that no dependency deprecates what the libraries use, with either TLS provider or none
        env:
          RUSTFLAGS: -D deprecated
        run: |
          cargo check -p wingbeat-cli
          cargo check -p wingbeat-cli --no-default-features --features nats,postgres,redis
          cargo check -p wingbeat --no-default-features --features client
      - name: Run the tests that need no broker, proxy or browser
        run: >-
          cargo test --no-fail-fast
          -p wingbeat-websocket -p wingbeat-phoenix -p wingbeat-transport -p wingbeat-channels -p wingbeat-client
          -p wingbeat-channels-client -p wingbeat-inspector -p wingbeat-rooms -p wingbeat-supabase -p wingbeat
          -p wingbeat-base -p wingbeat-token -p wingbeat-jwt -p wingbeat-tls -p wingbeat-chat
      - name: Test the key exchange with ring
        run: cargo test -p wingbeat-tls
