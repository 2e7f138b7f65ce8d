# Publishes a tag such as v0.2.0: the package as a GitHub release asset and the image in GitHub's registry, each with
# an SBOM and a signed provenance attestation. Nothing is published until every test has passed.
#
# Users verify the artifacts with `gh attestation verify`, and the image also with `cosign verify`.
name: release

on:
  push:
    tags: ["v*"]

# Jobs request any additional permissions themselves.
permissions:
  contents: read

concurrency: release

jobs:
  scan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      base: ${{ steps.names.outputs.base }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Check that the tag matches the package version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - name: Audit the dependencies
        run: npm audit --omit=dev --audit-level=high
      - name: Resolve the base image digest and the image name
        id: names
        run: |
          base=$(sed -n 's/^ARG BASE=//p' Dockerfile)
          digest=$(docker buildx imagetools inspect --format '{{.Manifest.Digest}}' "$base")
          echo "base=$base@$digest" >> "$GITHUB_OUTPUT"
          echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_OUTPUT"
      - name: Build the image
        env:
          BASE: ${{ steps.names.outputs.base }}
        run: docker build --build-arg "BASE=$BASE" --tag weir .
      - name: Scan the image for fixable vulnerabilities
        uses: anchore/scan-action@e1165082ffb1fe366ebaf02d8526e7c4989ea9d2 # v7.4.0
        with:
          image: weir
          only-fixed: true
          severity-cutoff: high
          output-format: table

  test:
    needs: scan
    # Each stage has a machine to itself, and can be rerun alone.
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run
          - npm run test:release -- footprint
          - npm run test:release -- kubernetes
          - npm run test:release -- envoy-gateway
          - npm run test:release -- istio
          - npm run test:release -- releases
          - npm run test:release -- interop
          - npm run test:release -- oldest-envoy
          - npm run test:release -- prometheus-3
          - npm run test:release -- extended
          - npm run test:release -- seeds
          - npm run test:release -- fuzz
          - npm run test:release -- combinations
          - npm run test:release -- mutation
          - npm run test:release -- soak
          - npm run test:release -- quota-faults
          - npm run test:release -- redis-faults
    runs-on: ubuntu-24.04
    timeout-minutes: 300 # The mutation stage takes over three hours on two cores.
    # The tests need root on Debian, and Go. Podman and the network namespaces need the privileges.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # The tests run the previous release from the history.
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -qq && apt-get install -qq -y iproute2 procps
          ${{ matrix.command }}

  publish:
    needs: [scan, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the release and its files
      packages: write # the image
      id-token: write # keyless signing
      attestations: write
    env:
      IMAGE: ${{ needs.scan.outputs.image }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2

      - name: Build the package
        run: |
          npm pack
          npm run --silent sbom > weir.cdx.json
      - name: Build, push and sign the multi-platform image
        id: image
        env:
          BASE: ${{ needs.scan.outputs.base }}
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GITHUB_TOKEN"
          # This builder includes QEMU, which the arm64 image needs for its one RUN step.
          docker buildx create --use
          # The attestations are created and signed below.
          docker buildx build --push --platform linux/amd64,linux/arm64 --build-arg "BASE=$BASE" \
            --provenance=false --sbom=false --metadata-file image.json --tag "$IMAGE:${GITHUB_REF_NAME#v}" .
          digest=$(jq --raw-output '."containerimage.digest"' image.json)
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
          npm run --silent sbom -- "$IMAGE@$digest" > weir-image.cdx.json
          cosign sign --yes "$IMAGE@$digest"

      - name: Attest the package provenance
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: weir-*.tgz
      - name: Attest the package SBOM
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: weir-*.tgz
          sbom-path: weir.cdx.json
      - name: Attest the image provenance
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
          create-storage-record: false
      - name: Attest the image SBOM
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          sbom-path: weir-image.cdx.json
          push-to-registry: true
          create-storage-record: false

      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Weir ${GITHUB_REF_NAME#v}" \
            --notes "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md" \
            weir-*.tgz weir.cdx.json weir-image.cdx.json
