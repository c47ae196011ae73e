#!/usr/bin/env bash
# Builds zyflow and zyflowd with profile-guided optimisation and copies them to a folder: `./x pgo` calls it, with the environment of its builds.
# A first build counts what it executes under the benchmarks and the demo; the second is optimised by these counts.
# The programs of further packages can be built with them, from the same libraries.
set -euo pipefail
out="${1:?usage: pgo.sh FOLDER [PACKAGE...]}"
packages=("${@:2}")

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }

host="$(rustc -vV | sed -n 's/^host: //p')"
built="$CARGO_TARGET_DIR/$host/dist"
profdata="$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata"
if [ ! -x "$profdata" ]; then
  command -v rustup >/dev/null || { echo "x: $profdata is missing: install Rust's component llvm-tools" >&2; exit 1; }
  rustup component add llvm-tools
fi

# build FLAG. With --target, the flags don't reach build scripts and macros.
build() {
  RUSTFLAGS="$RUSTFLAGS -C $1" cargo build --profile dist --target "$host" -p zyflow-node -p zyflow-client --bins "${packages[@]/#/--package=}"
}

say "1 of 3: programs that count what they execute"
build profile-generate

# A profile is named after the programs that it is of: the same sources are trained once, and other sources never use it.
mkdir -p "$CARGO_TARGET_DIR/pgo"
profile="$(realpath "$CARGO_TARGET_DIR/pgo")/$(cat "$built/zyflow" "$built/zyflowd" | sha256sum | cut -c1-16).profdata"
if [ ! -f "$profile" ]; then
  say "2 of 3: writes, reads, saves and the demo, on loopback, for about four minutes"
  counts="$(mktemp -d)"
  trap 'rm -rf "$counts"' EXIT
  export LLVM_PROFILE_FILE="$counts/%m.profraw"
  "$(dirname "$0")/bench.sh" "$built" --train 4 >&2
  "$built/zyflow" -o json bench --reads --seconds 1 >&2
  "$built/zyflow" demo --once >&2
  "$profdata" merge --output "$profile.new" "$counts"
  mv "$profile.new" "$profile"
fi

say "3 of 3: programs that are optimised by the profile"
build "profile-use=$profile"
for program in zyflow zyflowd "${packages[@]/zyflow-jepsen/jepsen}"; do install -D -m 755 "$built/$program" "$out/$program"; done
