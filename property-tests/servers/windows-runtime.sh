#!/usr/bin/env bash
# Lays out .NET for Windows in a folder, from NuGet's runtime packs.
#   `windows-runtime.sh FOLDER`
#   dotnet/ is the runtime in the version of this SDK. tansu.exe starts the tansu.dll that lies beside it.
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."
target="${1:?specify an absolute path}"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cp global.json "$work"
cat >"$work/packs.csproj" <<'END'
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><TargetFramework>net10.0</TargetFramework><NuGetAudit>false</NuGetAudit></PropertyGroup>
  <ItemGroup>
    <PackageDownload Version="[$(BundledNETCoreAppPackageVersion)]"
      Include="Microsoft.NETCore.App.Runtime.win-x64;Microsoft.AspNetCore.App.Runtime.win-x64;Microsoft.NETCore.App.Host.win-x64" />
  </ItemGroup>
</Project>
END
cd "$work"
dotnet restore --packages packs --disable-build-servers ${NUGET_SOURCE:+--source "$NUGET_SOURCE"} >log 2>&1 ||
    { cat log >&2 && exit 1; }

version="$(basename packs/microsoft.netcore.app.host.win-x64/*)"
for name in Microsoft.NETCore.App Microsoft.AspNetCore.App; do
    mkdir -p "$target/dotnet/shared/$name/$version"
    mv "packs/${name,,}.runtime.win-x64/$version"/runtimes/win-x64/{lib/*,native}/* "$target/dotnet/shared/$name/$version"
done
mkdir -p "$target/dotnet/host/fxr/$version"
mv "$target/dotnet/shared/Microsoft.NETCore.App/$version/hostfxr.dll" "$target/dotnet/host/fxr/$version"

# The SDK makes a launcher by writing the assembly's name over this placeholder, the SHA-256 of "foobar".
launcher="packs/microsoft.netcore.app.host.win-x64/$version/runtimes/win-x64/native/apphost.exe"
placeholder="$(printf foobar | sha256sum | cut -c 1-64)"
position="$(grep --text --byte-offset --only-matching "$placeholder" "$launcher" | cut -d : -f 1)"
printf 'tansu.dll\0' | dd of="$launcher" bs=1 seek="$position" conv=notrunc status=none
mv "$launcher" "$target/tansu.exe"
