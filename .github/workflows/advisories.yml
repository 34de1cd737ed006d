name: advisories

on:
  push:
    branches: [main]
  pull_request:
    paths: [Cargo.lock, deny.toml, .github/workflows/advisories.yml]
  # New advisories appear without a commit.
  schedule:
    - cron: "23 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Compares Cargo.lock with the database of RustSec, by the rules in deny.toml.
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
          arguments: --workspace --all-features
