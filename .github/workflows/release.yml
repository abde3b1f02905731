name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  prepare:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      image: ${{ steps.name.outputs.image }}
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag names this version, and that cargo-binstall can find the release
        run: |
          cargo metadata --no-deps --format-version 1 | jq '.packages[] | select(.name == "kafka-chaos") | {version, repository}' | tee package.json
          test "$(jq --raw-output .version package.json)" = "${GITHUB_REF_NAME#v}"
          test "$(jq --raw-output .repository package.json)" = "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - id: name
        run: echo "image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" >> "$GITHUB_OUTPUT"

  build:
    needs: prepare
    strategy:
      matrix:
        # The binary is static, so the runner's glibc does not matter.
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    env:
      IMAGE: ${{ needs.prepare.outputs.image }}
    steps:
      - uses: actions/checkout@v5
      - run: sudo apt-get update && sudo apt-get install --yes musl-tools
      - run: make dist WORKER_IMAGE="$IMAGE"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/dist/*.tar.gz
      - name: Build the worker image from the archive
        run: |
          mkdir -p packed/out/bin
          tar --extract --gzip --file target/dist/*.tar.gz --directory packed/out/bin chaos
          docker build --build-context build=packed --tag "$IMAGE-$(uname -m)" .
          docker run --rm "$IMAGE-$(uname -m)" plan list
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: docker push "$IMAGE-$(uname -m)"

  publish:
    needs: [prepare, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
      packages: write
    env:
      IMAGE: ${{ needs.prepare.outputs.image }}
    steps:
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: docker buildx imagetools create --tag "$IMAGE" "$IMAGE-x86_64" "$IMAGE-aarch64"
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - run: sha256sum -- *.tar.gz > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --generate-notes -- *.tar.gz SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
