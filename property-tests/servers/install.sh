#!/usr/bin/env bash
# Installs a server or a client for the tests, unless it is there, and says so first.
#   `install.sh kcat|openssl|promtool|prometheus|iproute2|nftables|bindfs|java|postgres|pgbouncer|ceph|minio|rclone|moto|kafkajs|platformatic|python-clients|aiokafka|black|old-librdkafka|sarama|haproxy|confluent|azurite|chromium|eslint|shellcheck|mypy|actionlint|curl|jq|kubernetes|dotnet8|wine|pyiceberg|deltalake|clickhouse|mysql|compose|testcontainers|seaweedfs|spark|strace|clang-format|debootstrap|podman|benchmark-peers|debian-SUITE|released-COMMIT|last-release`.
# Packages come from apt-get, which needs root or sudo without a password, and from npm, conda-forge and NuGet.
# All clones share those in the user's cache folder, and get symbolic links to them.
set -euo pipefail
script="$(readlink -f "${BASH_SOURCE[0]}")"
cd "$(dirname "$script")"
PATH="$PATH:/usr/sbin"

cache="${XDG_CACHE_HOME:-$HOME/.cache}/tansu"
mkdir -p "$cache" ../../artifacts

# Tests and clones run side by side, but each package manager does one thing at a time.
lock() {
    exec 9>"$cache/$1.lock"
    flock 9
}

apt() {
    local as=()
    [[ "$(id -u)" == 0 ]] || as=(sudo -n)
    "${as[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=120 "$@" >/dev/null 9<&-
}

# Installs packages unless all programs of the first argument are there.
packages() {
    # shellcheck disable=SC2086 # one argument for each program
    type $1 >/dev/null 2>&1 && return
    shift
    lock apt
    echo "installing with apt-get: $*"
    local install=(apt install -y --no-install-recommends "$@")
    "${install[@]}" 2>/dev/null || { apt update && "${install[@]}"; } || {
        echo "the tests need what Debian calls $*: install that, and run the tests again" >&2
        exit 1
    }
}

# Links a path to a folder of the cache. Unless that is complete, first runs a command with the folder as last argument.
#   cached LINK PACKAGE-MANAGER KEY COMMAND…
cached() {
    local folder="$cache/$2/$3"
    [[ -f "$folder/.installed" ]] || lock "$2"
    if [[ ! -f "$folder/.installed" ]]; then
        echo "installing with $2 into $folder"
        rm -rf "$folder"
        "${@:4}" "$folder" >/dev/null 9<&-
        touch "$folder/.installed"
    fi
    [[ -L "$1" ]] || rm -rf "$1"
    ln -sfT "$folder" "$1"
}

checksum() {
    sha256sum | cut -c 1-12
}

install_modules() {
    local project="${2%/*}" npm=(npm)
    mkdir -p "$project"
    tar --create --directory="$1" --exclude=node_modules . | tar --extract --directory="$project"
    # Older versions, such as Debian's, misread the overrides that leave out large packages.
    (("$(npm --version | cut -d . -f 1)" >= 11)) || npm=(npx --yes npm@11)
    env --chdir="$project" "${npm[@]}" ci --no-audit --no-fund --loglevel error
}

modules() {
    packages npm nodejs npm
    cached "$1/node_modules" npm "${1##*/}-$(checksum <"$1/package-lock.json")/node_modules" install_modules "$1"
}

create_environment() {
    type micromamba >/dev/null 2>&1 || {
        echo "the tests need micromamba for $1: install that, and run the tests again" >&2
        exit 1
    }
    micromamba create --quiet --yes --override-channels --channel conda-forge "${@:2}"
}

# Installs packages of conda-forge. The first argument names their link in artifacts.
conda() {
    cached "../../artifacts/$1" micromamba "$1-$(checksum <<<"$*")" create_environment "$@" --prefix
}

# Only unpacks the package, since installing it would start a server.
unpack_prometheus() (
    package="$1"
    mkdir -p "$2" && cd "$2"
    download() { apt-get -qq download "$package" 2>/dev/null || apt-get -qq download prometheus; }
    download || { apt update && download; }
    dpkg-deb --extract ./*.deb .
)

pyarrow=(pyarrow-core=25 libarrow-dataset libparquet)

case "${1:-}" in
kcat | haproxy | black | openssl | shellcheck | mypy | curl | jq | strace | clang-format) packages "$1" "$1" ;;
promtool) type promtool >/dev/null 2>&1 || cached ../../artifacts/prometheus apt prometheus unpack_prometheus promtool ;;
prometheus) cached ../../artifacts/prometheus-server apt prometheus-server unpack_prometheus prometheus ;;
iproute2) packages ip iproute2 ;;
nftables) packages nft nftables ;;
bindfs) packages bindfs bindfs ;;
debootstrap) packages debootstrap debootstrap debian-archive-keyring ;;
# Other releases of Debian, with the name-service modules of a desktop. Only root can create them.
debian-*)
    [[ "$(id -u)" == 0 ]] || exit 0
    root="$(./debian-root.sh "${1#debian-}" libnss-myhostname libnss-mdns openssl strace)"
    mkdir -p ../../artifacts/debian
    ln -sfn "$root" "../../artifacts/debian/${1#debian-}"
    ;;
podman)
    packages "podman crun ip iptables" podman crun iproute2 iptables
    if [[ "$(podman --version)" == *" 4."* ]]; then
        packages "dnsmasq /usr/lib/cni/dnsname /usr/lib/cni/bridge" dnsmasq-base containernetworking-plugins \
            golang-github-containernetworking-plugin-dnsname
    else
        packages "nft /usr/lib/podman/aardvark-dns" nftables netavark aardvark-dns
    fi
    ;;
java) packages javac default-jdk-headless ;;
postgres) packages "/usr/lib/postgresql/*/bin/initdb ps openssl" postgresql procps openssl ;;
pgbouncer) packages pgbouncer pgbouncer ;;
systemd) packages "systemctl systemd-analyze" systemd ;;
ceph) packages "ceph ceph-mon ceph-osd monmaptool radosgw radosgw-admin curl" ceph-mon ceph-osd ceph-common radosgw curl ;;
minio) conda minio --no-deps minio-server=2025.01.20 ;;
rclone) conda rclone --no-deps rclone=1.73 ;;
moto) conda moto moto=5 ;;
kafkajs) modules ../clients ;;
platformatic)
    modules ../clients/matrix
    conda node nodejs=24
    ;;
# The two are built for different versions of Python.
python-clients) conda python-clients kafka-python=2.3.0 python-confluent-kafka=2.14.0 crc32c ;;
aiokafka) conda aiokafka aiokafka=0.10.0 ;;
old-librdkafka) /usr/bin/python3 -c 'import confluent_kafka' 2>/dev/null || packages python3-confluent-kafka{,} ;;
sarama) [[ -d /usr/share/gocode/src/github.com/Shopify/sarama ]] || packages sarama golang-go golang-github-shopify-sarama-dev ;;
confluent) modules ../clients/confluent ;;
azurite) modules azurite ;;
testcontainers) modules ../Images/kafka ;;
eslint) modules ../Lint/eslint ;;
chromium)
    packages chromium chromium fonts-liberation
    modules ../browser
    ;;
actionlint) conda actionlint --no-deps actionlint=1.7 ;;
kubernetes)
    packages openssl openssl
    # Debian has neither Helm nor an API server. The packages' dependencies are programs of nodes, which no test runs.
    conda kubernetes --no-deps kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd=3.4
    ;;
# An SDK's own packs must have the version of its runtime. It needs the same libraries as the SDK of .NET 10.
dotnet8) conda dotnet8 --no-deps dotnet-sdk=8.0.408 dotnet-runtime=8.0.15 dotnet-aspnetcore=8.0.15 ;;
# The two readers are built for different versions of Python. The tests know the faults of exactly these versions.
pyiceberg) conda pyiceberg pyiceberg=0.11.1 "${pyarrow[@]}" ;;
deltalake) conda deltalake deltalake=1.5.0 "${pyarrow[@]}" ;;
clickhouse) modules ../Lake/Readers/clickhouse ;;
benchmark-peers)
    packages kcat kcat
    modules ../../benchmarks/Jobs/peers
    conda duckdb python-duckdb=1.5.1
    ;;
mysql) conda mysql mysql-server=9.6 mysql-client=9.6 ;;
compose) conda compose docker-compose ;;
# The version in compose.yaml.
seaweedfs) conda seaweedfs --no-deps seaweedfs=4.18 ;;
# The tests need only the jars of this package.
spark) conda spark --no-deps pyspark=3.5.5 ;;
wine)
    # The test runs programs for x64.
    [[ "$(uname -m)" == x86_64 ]] || exit 0
    packages "/usr/lib/wine/wine64 ip curl" wine64 iproute2 curl
    cached ../../artifacts/windows nuget "windows-$(dotnet --version)" ./windows-runtime.sh
    ;;
last-release) ./released.sh "$(tail -n 1 ../released/commits.tsv | cut -f 1)" ;;
released-*) ./released.sh "${1#released-}" ;;
*)
    sed -n '2,5s/^# //p' "$script" >&2
    exit 2
    ;;
esac
