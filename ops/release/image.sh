#!/usr/bin/env bash
# Builds the container image as an OCI archive, with one platform for each binary. It needs no daemon, no registry and no root.
# Usage: image.sh OUT BINARY...
# The C library and the CA certificates come from Debian's packages, which are kept in $DEBS. The same binaries and packages
# give the same bytes.
. "$(dirname "$0")/common.sh"
out=$1
shift
debs=${DEBS:-dist/debian}
user=10001

# Downloads the packages of one architecture with private package lists, so the machine's own stay as they are.
download() {
  grep -qsx ID=debian /etc/os-release ||
    fail "Cannot build the image: this machine is not Debian; use Debian, or put libc6, base-files and ca-certificates into $debs/$1"
  mkdir -p "$work/apt/$1/"{lists/partial,debs} "$debs"
  local apt=(apt-get -qq -o "Dir::State::lists=$work/apt/$1/lists" -o "Dir::Cache=$work/apt/$1" -o Dir::State::status=/dev/null
    -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1)
  "${apt[@]}" update --error-on=any
  (cd "$work/apt/$1/debs" && "${apt[@]}" download libc6 base-files ca-certificates)
  mv "$work/apt/$1/debs" "$debs/$1"
}

base_layer() {
  local debian=$work/debian-$1 root=$work/base-$1 deb name
  mkdir -p "$debian" "$root"/{lib,etc/ssl/certs,usr/share/doc,var/lib/dpkg/status.d}
  for deb in "$debs/$1"/*.deb; do
    dpkg-deb --extract "$deb" "$debian"
    name=$(dpkg-deb --field "$deb" Package)
    install -D -m 644 -t "$root/usr/share/doc/$name" "$debian/usr/share/doc/$name/copyright"
    # Vulnerability scanners read the versions here.
    dpkg-deb --field "$deb" > "$root/var/lib/dpkg/status.d/$name"
  done
  # Since 2.34, libc itself resolves names by /etc/hosts and DNS.
  for name in 'ld-linux-*' libc.so.6 libm.so.6 libdl.so.2 libpthread.so.0; do
    find "$debian" -type f -name "$name" -exec cp -t "$root/lib" {} +
  done
  ln -s lib "$root/lib64"
  cp -r "$debian/usr/share/common-licenses" "$root/usr/share"
  cp "$debian/usr/lib/os-release" "$root/etc"
  cat "$debian"/usr/share/ca-certificates/mozilla/*.crt > "$root/etc/ssl/certs/ca-certificates.crt"
  echo 'hosts: files dns' > "$root/etc/nsswitch.conf"
  printf 'root:x:0:0::/:/sbin/nologin\nkvraft:x:%s:%s::/var/lib/kvraft:/sbin/nologin\n' $user $user > "$root/etc/passwd"
  printf 'root:x:0:\nkvraft:x:%s:\n' $user > "$root/etc/group"
  reproducible_tar -C "$root" -f "$work/$1-base.tar" etc lib lib64 usr var
  mkdir "$root/tmp" "$root/var/lib/kvraft"
  local append=(tar --format=ustar --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner -C "$root" -rf "$work/$1-base.tar")
  "${append[@]}" --owner=0 --group=0 --mode=01777 tmp
  "${append[@]}" --owner=$user --group=$user --mode=00700 var/lib/kvraft
}

program_layer() {
  local root=$work/program-$1
  install -D "$2" "$root/usr/local/bin/kvraft"
  ln -s kvraft "$root/usr/local/bin/etcd"
  install -D -m 644 -t "$root/usr/share/doc/kvraft" LICENSE THIRD-PARTY-NOTICES
  reproducible_tar -C "$root" -f "$work/$1-program.tar" usr
}

architectures=()
for binary in "$@"; do
  architecture=$(architecture_of "$binary")
  architectures+=("$architecture")
  [ -d "$debs/$architecture" ] || download "$architecture"
  base_layer "$architecture"
  program_layer "$architecture" "$binary"
done

mkdir -p "$out"
"$bun" ops/release/oci-layouts.ts "$work" $user "${architectures[@]}"
for name in image image-kubeadm; do
  reproducible_tar -C "$work/$name" -f "$out/kvraft-$version-$name.tar" oci-layout index.json blobs
  echo "Wrote $out/kvraft-$version-$name.tar"
done
"$bun" ops/release/sbom.ts "${architectures[@]/#/$debs/}" > "$out/kvraft-$version-image.cdx.json"
