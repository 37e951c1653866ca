#!/usr/bin/env bash
# Builds a released commit of this repository into artifacts/released/COMMIT, unless it is there.
#   `released.sh COMMIT`
set -euo pipefail
commit="${1:?name the commit}"
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."
program="$PWD/artifacts/released/$commit"
[[ -f "$program/tansu.dll" ]] && exit

if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "the tests need commit $commit of this repository: run 'git fetch --unshallow', and then the tests again" >&2
    exit 1
fi

echo "building the released commit $commit, which takes about two minutes..."
sources="$(mktemp -d)"
trap 'rm -rf "$sources"' EXIT
git archive "$commit" | tar -x -C "$sources"
# The tests only run the binary, so skip analyzers and debug symbols.
build=("$PWD/.ci/quickly" dotnet build Tansu.Host -c Release --nologo -v quiet -p:RunAnalyzers=false -p:DebugType=none)
if ! (cd "$sources" && "${build[@]}") >"$sources/log" 2>&1; then
    cat "$sources/log" >&2
    exit 1
fi

mkdir -p "$(dirname "$program")"
rm -rf "$program.new"
mv "$sources/Tansu.Host/bin/Release/net10.0" "$program.new"
mv -T "$program.new" "$program"
