# Builds the archives, the Python wheel and the image. For a tag, it also drafts a release and pushes the image. See
# docs/internals/releases.md.
name: release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  archive:
    strategy:
      fail-fast: false
      matrix:
        include:
          # The oldest glibc that Rust supports.
          - { target: x86_64-unknown-linux-gnu, os: ubuntu-24.04, glibc: "2.17" }
          - { target: aarch64-unknown-linux-gnu, os: ubuntu-24.04-arm, glibc: "2.17" }
          - { target: x86_64-apple-darwin, os: macos-15-intel }
          - { target: aarch64-apple-darwin, os: macos-latest }
          - { target: x86_64-pc-windows-msvc, os: windows-latest }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    env:
      TARGET: ${{ matrix.target }}
      GLIBC: ${{ matrix.glibc }}
      # Otherwise users would have to install the runtime of Visual C++.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: llvm-tools
      - name: Install cargo-zigbuild, which links for an older glibc
        if: matrix.glibc
        run: |
          python3 -m venv "$RUNNER_TEMP/zig"
          "$RUNNER_TEMP/zig/bin/pip" install cargo-zigbuild==0.24.0 ziglang==0.17.1
          echo "$RUNNER_TEMP/zig/bin" >>"$GITHUB_PATH"
      - name: Install the brokers for the training
        if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends nats-server redis-server
      - run: cargo xtask dist --target "$TARGET" ${GLIBC:+--glibc "$GLIBC"}
      - name: Check that the program was built with a profile
        if: runner.os != 'Windows'
        run: test -s target/training/wingbeat.profdata
      - name: Run the program from the archive, and compare its version with the tag
        run: |
          mkdir unpacked
          tar -xzf target/dist/*.tar.gz -C unpacked --strip-components 1
          version=$(unpacked/wingbeat --version)
          if [[ $GITHUB_REF_TYPE == tag && $version != "wingbeat ${GITHUB_REF_NAME#v}" ]]; then
            echo "expected the version of the tag $GITHUB_REF_NAME, but the program is $version"
            exit 1
          fi
      - uses: actions/upload-artifact@v7
        with:
          name: archive-${{ matrix.target }}
          path: target/dist/*.tar.gz*
          if-no-files-found: error

  wheel:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - name: Build the wheel, and import the package from it
        run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" wheel --no-deps --wheel-dir wheel ./python
          cd wheel
          wheel=$(echo wingbeat-*.whl)
          "$RUNNER_TEMP/venv/bin/pip" install "./${wheel}[client]"
          "$RUNNER_TEMP/venv/bin/python" -c "import wingbeat.client"
          sha256sum "$wheel" >"$wheel.sha256"
      - name: Compare its version with the tag
        if: github.ref_type == 'tag'
        run: ls "wheel/wingbeat-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - uses: actions/upload-artifact@v7
        with:
          name: archive-python
          path: wheel/*
          if-no-files-found: error

  image:
    needs: archive
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      PUSH: ${{ github.ref_type == 'tag' && vars.IMAGE_REGISTRY != '' }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: archive-*-linux-gnu
          merge-multiple: true
      - name: Unpack the archives
        run: |
          mkdir -p release/amd64 release/arm64
          tar -xzf wingbeat-*-x86_64-unknown-linux-gnu.tar.gz -C release/amd64 --strip-components 1
          tar -xzf wingbeat-*-aarch64-unknown-linux-gnu.tar.gz -C release/arm64 --strip-components 1
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Check that the image needs a key, gets ready with one, and stops at SIGTERM
        run: |
          docker buildx build --build-context release=release --load --tag wingbeat .
          test "$(timeout 60 docker wait "$(docker run --detach wingbeat)")" -gt 0
          docker run --detach --name server --publish 127.0.0.1:4000:4000 --env "WINGBEAT_JWT_SECRET=$(openssl rand -hex 32)" wingbeat
          curl --fail --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:4000/ready
          docker stop server
          test "$(docker wait server)" -eq 0
      - if: env.PUSH == 'true'
        uses: docker/login-action@v4
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          # Only GitHub's registry may get the token of this workflow, so a missing variable must not choose it.
          username: ${{ vars.IMAGE_USER == 'workflow' && github.actor || vars.IMAGE_USER }}
          password: ${{ vars.IMAGE_USER == 'workflow' && github.token || secrets.IMAGE_PASSWORD }}
      - if: env.PUSH == 'true'
        id: names
        uses: docker/metadata-action@v6
        with:
          images: ${{ vars.IMAGE_REGISTRY }}/${{ vars.IMAGE_NAME || github.repository }}
          tags: |
            type=semver,pattern={{version}}
            type=semver,pattern={{major}}.{{minor}}
      - uses: docker/build-push-action@v7
        with:
          context: .
          build-contexts: release=release
          platforms: linux/amd64,linux/arm64
          push: ${{ env.PUSH }}
          tags: ${{ steps.names.outputs.tags }}
          labels: ${{ steps.names.outputs.labels }}

  draft:
    if: github.ref_type == 'tag'
    needs: [archive, wheel]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: archive-*
          merge-multiple: true
      - run: sha256sum --check wingbeat-*.sha256
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "" wingbeat-*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
