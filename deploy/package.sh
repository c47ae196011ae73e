#!/usr/bin/env bash
# Makes packages of programs that are built: package.sh VERSION PROGRAMS PAGES OUT [deb | tar | image]...
#
#   PROGRAMS   holds zyflow, zyflowd and jepsen
#   PAGES      holds man/ and completions/
#   OUT        gets zyflow_VERSION_ARCH.deb, zyflow-VERSION-ARCH.tar.gz and zyflow-VERSION-ARCH.oci.tar, a container image
set -euo pipefail
version=$1 programs=$(realpath "$2") pages=$(realpath "$3")
mkdir -p "$4"; out=$(realpath "$4")
shift 4; kinds=" ${*:-deb tar image} "
cd "$(dirname "$0")"
arch=$(dpkg --print-architecture)
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
root=$work/root

install -d "$root"/usr/{bin,share/{man/man1,zyflow,doc/zyflow/examples,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}} "$root/lib/systemd/system"
for program in zyflow zyflowd jepsen; do
  # Line tables stay in the build's own folder.
  strip --strip-debug -o "$root/usr/bin/$program" "$programs/$program"
  chmod 755 "$root/usr/bin/$program"
  install -m 644 "$pages/completions/$program.bash" "$root/usr/share/bash-completion/completions/$program"
  install -m 644 "$pages/completions/_$program" "$root/usr/share/zsh/vendor-completions/_$program"
  install -m 644 "$pages/completions/$program.fish" "$root/usr/share/fish/vendor_completions.d/$program.fish"
done
install -m 644 "$pages"/man/*.1 "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*.1
install -m 755 certificates.sh restart.sh "$root/usr/share/zyflow"
install -m 644 zyflowd.service zyflow-backup.service zyflow-backup.timer "$root/lib/systemd/system"
install -m 644 zyflowd.example.toml client.example.toml "$root/usr/share/doc/zyflow/examples"
install -m 644 -D -t "$root/usr/share/zyflow/monitoring" monitoring/alerts.yml monitoring/dashboard.json
install -m 644 ../LICENSE "$root/usr/share/doc/zyflow/copyright"

if [[ $kinds = *' tar '* ]]; then
  tar -C "$root" --owner=0 --group=0 --transform "s,^\\.,zyflow-$version," -czf "$out/zyflow-$version-$arch.tar.gz" .
fi

# The newest symbols that the programs want of each library.
newest() { grep -aohE "$1_[0-9.]+" "$root"/usr/bin/* | sort -uV | tail -1 | cut -d_ -f2; }
install -d "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<EOF
Package: zyflow
Version: $version
Architecture: $arch
Maintainer: ZyFlow <zyflow@localhost>
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: libc6 (>= $(newest GLIBC)), libstdc++6 (>= 12), libgcc-s1, passwd, util-linux
Suggests: openssl
Recommends: e2fsprogs, iproute2
Section: vcs
Priority: optional
Description: keeps the task files of many checkouts in agreement
 Teams and their coding agents plan in tasks.md files and edit them at the same
 time on many machines. ZyFlow merges what they write, keeps the whole history,
 and gives each task to one worker only.
EOF
install -m 755 debian/postinst debian/prerm "$root/DEBIAN"
dpkg-deb --build --root-owner-group -Zgzip "$root" "$out/zyflow_${version}_$arch.deb" >&2

[[ $kinds = *' image '* ]] || exit 0
# A container image holds zyflow and zyflowd and the libraries that they load, and nothing else.
image=$work/image; layer=$work/layer
install -d "$layer"/{usr/bin,etc/zyflow,tmp} "$layer/var/lib/zyflow"
install -m 755 "$root"/usr/bin/zyflow* "$layer/usr/bin"
ldd "$layer"/usr/bin/* | grep -oE '/[^ ]+\.so[^ ]*' | sort -u | while read -r library; do
  install -D -m 755 "$library" "$layer$library"
done
printf 'root:x:0:0::/:/\nzyflow:x:7101:7101::/var/lib/zyflow:/\n' >"$layer/etc/passwd"
umoci init --layout "$image"
umoci new --image "$image:$version"
umoci insert --image "$image:$version" "$layer" /
umoci config --image "$image:$version" --config.entrypoint /usr/bin/zyflowd --config.cmd run --config.env PATH=/usr/bin \
  --config.volume /var/lib/zyflow --config.exposedports 7101/tcp --config.exposedports 7201/tcp --architecture "$arch" --os linux
tar -C "$image" -cf "$out/zyflow-$version-$arch.oci.tar" .
ls -1 "$out"/zyflow[_-]"$version"[_-]"$arch"* >&2
