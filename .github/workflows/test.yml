name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: 0

jobs:
  # Debian, because the tests install brokers, proxies and Chromium under the names of its packages.
  linux:
    runs-on: ubuntu-latest
    container:
      image: node:20-bookworm
      options: --init --shm-size 1g
    timeout-minutes: 90
    steps:
      # The check of the book reads the pages of earlier releases.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: clippy, rustfmt
      # The files belong to another user than the one in the container.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  # The tests that need no broker, proxy or browser.
  desktop:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@stable
      - run: >-
          cargo test --locked --all-features --no-fail-fast
          -p wingbeat-websocket -p wingbeat-phoenix -p wingbeat-transport -p wingbeat-channels -p wingbeat-client
          -p wingbeat-channels-client -p wingbeat-inspector -p wingbeat-rooms -p wingbeat-supabase -p wingbeat
          -p wingbeat-base -p wingbeat-jwt -p wingbeat-chat
      - run: cargo test --locked -p wingbeat-cli --bins
      - name: Create a project, and run its tests
        shell: bash
        run: |
          cargo run --locked -p wingbeat-cli -- new demo
          cargo test --manifest-path demo/Cargo.toml

  oldest:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@stable
      # This installs the compiler that `rust-version` in Cargo.toml names.
      - run: cargo xtask test --all oldest
