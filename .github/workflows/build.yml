# Tests each push, and publishes a release for a tag such as v1.2.3. See docs/internals/releasing.md.
name: build

on:
  push:
  pull_request:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      # The gate includes these tests, but cannot show that they pass without root and the servers.
      - run: ./test --seed 1

  # A release does not wait for this job: see docs/reference/status.md.
  portable:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - run: dotnet build Tansu.Host -c Release
      - run: .ci/smoke Tansu.Host/bin/Release/net10.0/tansu

  # .ci/rehearse runs this job without GitHub. It reads `image`, `env` and each one-line `run`.
  gate:
    runs-on: ubuntu-24.04
    container:
      image: debian:trixie
      # Tests create namespaces, mounts and containers. Stopped servers need an init process to reap them, and an
      # overlay cannot keep its changes on the container's own overlay.
      options: --privileged --init --shm-size 2g --volume /tmp
    timeout-minutes: 60
    env:
      DEBIAN_FRONTEND: noninteractive
      LANG: C.UTF-8
      TEST_JARS: /opt/test-jars
    steps:
      # The actions and the SDK need these packages. The tests install everything else.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libicu-dev
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      # Both folders belong to the runner's user, and git rejects another user's repository.
      - run: chown -R 0:0 . "$HOME"
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v5
        with: { path: "${{ env.TEST_JARS }}", key: "kafka-${{ hashFiles('.ci/download-kafka') }}" }
      - run: .ci/download-kafka "$TEST_JARS"
      - run: .ci/run

  # Keep the container and the setup the same as the gate's, so that .ci/rehearse covers both.
  all:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-24.04
    container:
      image: debian:trixie
      options: --privileged --init --shm-size 2g --volume /tmp
    timeout-minutes: 150
    env:
      DEBIAN_FRONTEND: noninteractive
      LANG: C.UTF-8
      TEST_JARS: /opt/test-jars
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libicu-dev
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - run: chown -R 0:0 . "$HOME"
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v5
        with: { path: "${{ env.TEST_JARS }}", key: "kafka-${{ hashFiles('.ci/download-kafka') }}" }
      - run: .ci/download-kafka "$TEST_JARS"
      - run: ./test "$TIER" ${SEED:+--seed "$SEED"} --part ${{ matrix.part }}/${{ strategy.job-total }}
        env:
          TIER: ${{ github.event_name == 'schedule' && 'all' || 'release' }}
          # Each night tries new random cases.
          SEED: ${{ github.event_name == 'schedule' && github.run_number || '' }}

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - run: dotnet restore Tansu.sln
      - name: Fail if a package has a known vulnerability
        run: |
          dotnet list Tansu.sln package --vulnerable --include-transitive --format json | tee audit.json
          jq --exit-status '[.. | objects | (.vulnerabilities, .problems) | arrays | .[]] == []' audit.json

  program:
    strategy:
      matrix:
        processor: ${{ fromJSON(startsWith(github.ref, 'refs/tags/v') && '["x64", "arm64"]' || '["x64"]') }}
    runs-on: ${{ matrix.processor == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 60
    env:
      PROCESSOR: ${{ matrix.processor }}
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      # The distribution keeps only the sources of its newest glibc.
      - run: sudo apt-get update && sudo apt-get install -y libc6-dev libssl-dev
      - run: ./publish program
      - name: Check that the tag is the program's version
        if: startsWith(github.ref, 'refs/tags/v')
        run: test "v$(artifacts/tansu --version | cut -d ' ' -f 2)" = "$GITHUB_REF_NAME"
      - run: .ci/smoke artifacts/tansu
      - name: Check that the binary has at most 78 MB
        if: matrix.processor == 'x64'
        run: test "$(stat -c %s artifacts/tansu)" -le 78000000
      - name: Collect the sources, the components and the symbols
        if: startsWith(github.ref, 'refs/tags/v')
        run: |
          version="${GITHUB_REF_NAME#v}"
          mkdir -p built/release
          packaging/sources built/release "$version" "$PROCESSOR" artifacts/tansu
          packaging/components built/release "$version" "$PROCESSOR" artifacts/tansu
          gzip <"Tansu.Host/bin/Release/net10.0/linux-$PROCESSOR/native/tansu.dbg" \
            >"built/release/tansu-$version-symbols-$PROCESSOR.dbg.gz"
          cp artifacts/tansu "built/tansu-$PROCESSOR"
      # A runner's APT has the image's shell and tools only for its own architecture.
      - name: Build and try the Kafka image
        if: startsWith(github.ref, 'refs/tags/v')
        run: |
          version="${GITHUB_REF_NAME#v}"
          packaging/image built/release "$version" "$PROCESSOR" artifacts/tansu kafka
          docker load --input "built/release/tansu-kafka-$version-image-$PROCESSOR.tar"
          docker run --rm "tansu-for-apache-kafka:$version" bash -c "tansu --version | grep -F $version"
      - uses: actions/upload-artifact@v6
        if: startsWith(github.ref, 'refs/tags/v')
        with: { name: "${{ matrix.processor }}", path: built }

  release:
    if: github.event_name == 'push' && startsWith(github.ref, 'refs/tags/v')
    needs: [quick, gate, all, audit, program]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      id-token: write
      attestations: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - uses: actions/download-artifact@v7
        with: { path: built, merge-multiple: true }
      - name: Make the packages, the chart and the checksums
        run: |
          # Build first: both programs must be newer than all folders of sources, or ./publish compiles them again.
          dotnet build Tansu.Host -c Release
          .ci/is-stale artifacts/tansu
          install -D built/tansu-x64 artifacts/tansu
          install -D built/tansu-arm64 artifacts/linux-arm64/tansu
          ./publish
          # Both Kafka images come from the job `program`, which has collected the matching sources.
          rm -f artifacts/tansu-kafka-*
          mv artifacts/{tansu-*,tansu_*,*.nupkg} built/release
          sed -i "s|^  repository: tansu$|  repository: ${REGISTRY:+$REGISTRY/}tansu|" packaging/helm/values.yaml
          helm package packaging/helm --destination built/release
          (cd built/release && sha256sum -- *) >built/SHA256SUMS
      # ./publish succeeds even if it skips an artifact, and the steps after this one cannot be undone.
      - run: packaging/check-release built/release "${GITHUB_REF_NAME#v}"
      - uses: actions/attest-build-provenance@v3
        with: { subject-checksums: built/SHA256SUMS }
      - name: Push the image, its sources and the chart
        if: vars.REGISTRY != ''
        working-directory: built/release
        env:
          LOGIN: ${{ vars.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          version="${GITHUB_REF_NAME#v}"
          image="$REGISTRY/tansu:$version" kafka="$REGISTRY/tansu-for-apache-kafka"
          docker login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          for processor in x64 arm64; do
            # The LGPL demands the sources in the same place as the program.
            docker import "tansu-$version-sources-$processor.tar" "$image-sources-$processor"
            docker push "$image-sources-$processor"
            docker load --input "tansu-$version-image-$processor.tar"
            docker tag "tansu:$version" "$image-$processor"
            docker push "$image-$processor"
            docker load --input "tansu-kafka-$version-image-$processor.tar"
            docker tag "tansu-for-apache-kafka:$version" "$kafka:$version-$processor"
            docker push "$kafka:$version-$processor"
          done
          docker buildx imagetools create --tag "$kafka:$version" --tag "$kafka:8.0.0" "$kafka:$version-"{x64,arm64}
          docker buildx imagetools create --tag "$image" "$image-x64" "$image-arm64"
          helm push "tansu-$version.tgz" "oci://$REGISTRY/charts"
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk '/^## / { part++; next } part == 1' CHANGELOG.md >built/notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file built/notes.md built/release/* built/SHA256SUMS
