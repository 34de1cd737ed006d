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
  # Lints, the compiler's messages and instruction counts depend on the version. `PINNED_RUST` in xtask has the same one.
  PINNED_RUST: "1.100"

jobs:
  # Divides the steps of `cargo xtask test` and of `--rest` among jobs, and adds the steps that need a build of their own.
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: ${{ env.PINNED_RUST }}
      - uses: Swatinem/rust-cache@v2
      - id: list
        shell: bash
        run: |
          jobs=$(cargo xtask test --list-jobs | jq --raw-input --null-input --compact-output '[inputs, "guard", "features wasm"]')
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  # Debian, because the tests install brokers, proxies and Chromium under the names of its packages.
  linux:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        steps: ${{ fromJSON(needs.plan.outputs.jobs) }}
    runs-on: ubuntu-latest
    container:
      image: node:26-bookworm
      options: --init --shm-size 1g
    timeout-minutes: 45
    steps:
      # The check of the book reads the pages of earlier releases.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: ${{ env.PINNED_RUST }}
          components: clippy, rustfmt
      - uses: taiki-e/install-action@nextest
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.steps }}
          save-if: ${{ github.ref == 'refs/heads/main' }}
      # The files belong to another user than the one in the container.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo xtask test ${{ matrix.steps }}

  # The tests that need no broker, proxy or browser, with the latest compiler.
  desktop:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: >-
          cargo test --locked --no-fail-fast
          -p wingbeat-websocket -p wingbeat-phoenix -p wingbeat-transport -p wingbeat-channels -p wingbeat-client
          -p wingbeat-channels-client -p wingbeat-inspector -p wingbeat-rooms -p wingbeat-supabase -p wingbeat
          -p wingbeat-base -p wingbeat-token -p wingbeat-jwt -p wingbeat-tls -p wingbeat-chat
      - run: cargo test --locked -p wingbeat-cli --bins
      - name: Create a project, and run its tests
        shell: bash
        run: |
          cargo run --locked -p wingbeat-cli -- new demo
          cargo test --manifest-path demo/Cargo.toml
