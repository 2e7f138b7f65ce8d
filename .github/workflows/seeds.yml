# Runs the property and seeded tests with a random seed, and prints the command that reproduces the run. Then runs every
# release beside this version, and measures startup CPU and idle memory, which needs an idle machine.
name: seeds

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests install Debian packages as root.
    container:
      image: golang:1.26-bookworm
      options: --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # The tests run earlier releases from the history.
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
          package-manager-cache: false
      - name: Test with a random seed
        env:
          ORACLE_REQUESTS: 24000
          STORE_SEEDS: 50
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          npm run test:seeds
      - name: Test with every release
        if: ${{ !cancelled() }}
        env:
          RELEASES: all
        run: |
          node scripts/fetch-parts.mjs releases
          npx vitest run test/integration/released
      - name: Measure startup CPU and idle memory
        if: ${{ !cancelled() }}
        run: npm run test:footprint
