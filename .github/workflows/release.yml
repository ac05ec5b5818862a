# Publishes a release when a tag such as v1.2.3 is pushed. See docs/contributors/RELEASING.md.
name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

# Each job asks for what it needs. The job that publishes to npm runs none of the project's code.
permissions: {}

concurrency: release

defaults:
  run:
    shell: bash

jobs:
  pack:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    outputs:
      version: ${{ steps.names.outputs.version }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          package-manager-cache: false
      - name: Check that the tag matches the versions
        id: names
        run: |
          version=${GITHUB_REF_NAME#v}
          has() { grep -Fxq -- "$2" "$1" || { echo "::error::The tag is $GITHUB_REF_NAME, but $1 lacks the line: $2"; exit 1; }; }
          has package.json "  \"version\": \"$version\","
          has package-lock.json "  \"version\": \"$version\","
          has docker/helm/Chart.yaml "version: $version"
          has docker/helm/Chart.yaml "appVersion: $version"
          has docker/helm/values.yaml "image: bitacora:$version"
          has CHANGELOG.md "## $version"
          echo "version=$version" >>"$GITHUB_OUTPUT"
          echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - run: npm ci --ignore-scripts
      - name: Pack the npm packages and the chart
        env:
          IMAGE: ${{ steps.names.outputs.image }}
        run: |
          mkdir "$RUNNER_TEMP/release"
          # npm accepts a package's provenance only if the package names this repository.
          npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pack --silent --pack-destination "$RUNNER_TEMP/release"
          npm run --silent pack:web -- "$RUNNER_TEMP/release"
          sed -i "s|^image: bitacora:|image: $IMAGE:|" docker/helm/values.yaml
          helm lint docker/helm --strict --set brokers=kafka:9092
          helm package docker/helm --destination "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: ${{ runner.temp }}/release
          if-no-files-found: error

  test:
    needs: pack
    permissions:
      contents: read
    uses: ./.github/workflows/ci.yml

  scenarios:
    needs: pack
    permissions:
      contents: read
    uses: ./.github/workflows/suites.yml
    with:
      group: release

  # Each image is built on its own kind of processor, because the Dockerfile runs the program.
  image:
    needs: [pack, test, scenarios]
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      VERSION: ${{ needs.pack.outputs.version }}
      TAG: ${{ needs.pack.outputs.image }}:${{ needs.pack.outputs.version }}-${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the image, and check that its program starts
        run: |
          docker build -f docker/Dockerfile -t "$TAG" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          test "$(docker run --rm "$TAG" --version)" = "$VERSION"
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "$TAG"

  chart:
    needs: [pack, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Give both images one name, and push the chart that uses it
        env:
          TOKEN: ${{ github.token }}
          IMAGE: ${{ needs.pack.outputs.image }}
          VERSION: ${{ needs.pack.outputs.version }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "bitacora-$VERSION.tgz" "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"

  # npm comes last, because it never takes a version twice. The job has no token: npm trusts this file's name and the
  # environment's. That needs npm 11.5.1, which the latest Node.js 24 has.
  npm:
    needs: [pack, chart]
    strategy:
      fail-fast: false
      matrix:
        package: [bitacora-db, bitacora-db-web]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          check-latest: true
          package-manager-cache: false
          registry-url: https://registry.npmjs.org
      - run: npm publish "./$FILE" --provenance --access public --ignore-scripts
        env:
          FILE: ${{ matrix.package }}-${{ needs.pack.outputs.version }}.tgz
