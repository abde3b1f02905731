name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # All jobs but official-image use the image in images/kafka.
  CHAOS_PULL: "0"

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v5
      # As root: the set-up installs packages, and two tests need mounts and namespaces.
      - run: sudo -E env "PATH=$PATH" .ci/run

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - run: make lint

  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          cargo "+$version" check --locked

  test-full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      # It installs Kubernetes, etcd and Docker Compose for the tests.
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo -E env "PATH=$PATH" make test-full

  official-image:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      CHAOS_PULL: "1"
    steps:
      - uses: actions/checkout@v5
      # Pulled here, because the set-up would build its own image after a failed pull.
      - run: docker pull apache/kafka:4.3.0 && docker pull apache/kafka:3.9.2
      - run: sudo -E env "PATH=$PATH" make test-live
