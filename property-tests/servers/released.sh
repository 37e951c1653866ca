#!/usr/bin/env bash
# Provides the build of a released commit of this repository as artifacts/released/COMMIT.
#   `released.sh COMMIT`
# A commit never changes, so all clones share its build in the user's cache folder.
set -euo pipefail
commit="${1:?name the commit}"
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."
link="artifacts/released/$commit"
[[ -f "$link/tansu.dll" ]] && exit
program="${XDG_CACHE_HOME:-$HOME/.cache}/tansu/released/$commit"
mkdir -p "${link%/*}" "${program%/*}"
ln -sfT "$program" "$link"
exec 8>"$program.lock"
flock 8
[[ -f "$program/tansu.dll" ]] && exit

if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "the tests need commit $commit of this repository: run 'git fetch --unshallow', and then the tests again" >&2
    exit 1
fi

echo "building the released commit $commit into $program, which takes about two minutes..."
sources="$(mktemp -d)"
trap 'rm -rf "$sources"' EXIT
git archive "$commit" | tar -x -C "$sources"
# The tests only run the binary, so skip analyzers and debug symbols.
build=("$PWD/.ci/quickly" dotnet build Tansu.Host -c Release --nologo -v quiet -p:RunAnalyzers=false -p:DebugType=none)
if ! (cd "$sources" && "${build[@]}") >"$sources/log" 2>&1 8>&-; then
    cat "$sources/log" >&2
    exit 1
fi

rm -rf "$program" "$program.new"
mv "$sources/Tansu.Host/bin/Release/net10.0" "$program.new"
mv -T "$program.new" "$program"
