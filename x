#!/usr/bin/env bash
# The one script of this project. `./x help` says what it can do; every command first installs what is missing.
set -euo pipefail
cd "$(dirname "$0")"

cache="${XDG_CACHE_HOME:-$HOME/.cache}/zyflow"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$cache/target}"
export CCACHE_DIR="${CCACHE_DIR:-$cache/ccache}"
deny_version=0.20.2
pgo=no

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() { printf 'x: %s\n' "$*" >&2; exit 1; }

# name of a command or file that shows a package is there -> Debian package
needs=(
  "g++:g++" "clang++:clang" "ccache:ccache" "mold:mold" "openssl:openssl" "git:git" "pkg-config:pkg-config"
  "mkfs.ext4:e2fsprogs" "mount:mount" "redis-server:redis-server" "xz:xz-utils" "ip:iproute2"
)

# The names that clang-sys looks for; libclang-cpp.so.14, which comes with other packages, is none of them.
libclang() { find /usr/lib -maxdepth 4 \( -name 'libclang.so' -o -name 'libclang-[0-9]*.so' \) -print -quit 2>/dev/null | grep -q .; }

setup() {
  command -v cargo >/dev/null || die "cargo is missing: install Rust 1.95 or newer (https://rustup.rs), then run ./x again"
  local missing=() need
  for need in "${needs[@]}"; do command -v "${need%%:*}" >/dev/null || missing+=("${need##*:}"); done
  libclang || missing+=(libclang-dev)
  if [ "${#missing[@]}" -gt 0 ]; then
    command -v apt-get >/dev/null || die "these are missing, please install them: ${missing[*]}"
    local sudo=(); [ "$(id -u)" = 0 ] || sudo=(sudo)
    say "installing ${missing[*]}"
    "${sudo[@]}" apt-get update -qq
    DEBIAN_FRONTEND=noninteractive "${sudo[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}" >&2
  fi
  mkdir -p "$cache" "$CARGO_TARGET_DIR" "$CCACHE_DIR"
}

# Cargo never deletes a build. Where little room is left, those of our own crates go, and the libraries stay.
room() {
  local free
  free="$(df --output=avail -k "$CARGO_TARGET_DIR" | tail -1)"
  [ "$free" -lt $((20 << 20)) ] || return 0
  say "less than 20 GiB are free: old builds are deleted"
  rm -rf "$CARGO_TARGET_DIR"/*/incremental
  cargo clean --quiet --workspace
}

# A change of CXX compiles RocksDB again, so it names a copy that every checkout shares.
build_env() {
  cmp -s deploy/rocksdb-cxx "$cache/c++" || install -m 755 deploy/rocksdb-cxx "$cache/c++"
  install -C -m 644 deploy/rocksdb-crc32c.cc "$cache"
  export CC="ccache gcc" CXX="$cache/c++"
  export RUSTFLAGS="${RUSTFLAGS:--C link-arg=-fuse-ld=mold}"
  # Random tests begin at the same place each time, so that a failure is about the change; another number tries others.
  export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-1}"
}

# Bundles the web console, which zyflowd takes in. Its files are replaced only where they differ, so that nothing is built again for nothing.
console=node/web/console
bundle() {
  if ! command -v npm >/dev/null && ! command -v apt-get >/dev/null; then say "npm is missing, so the web console is left out"; return; fi
  needs=("npm:npm"); setup
  if [ ! "$console/node_modules/.package-lock.json" -nt "$console/package-lock.json" ]; then
    say "installing the console's packages"
    npm ci --prefix "$console" --ignore-scripts --no-audit --no-fund --loglevel=error >&2
  fi
  ZYFLOW_CONSOLE="$(realpath "$CARGO_TARGET_DIR")/console"; export ZYFLOW_CONSOLE
  "$console/node_modules/.bin/esbuild" "$console/src/main.js" --bundle --minify --format=esm --charset=utf8 --log-level=warning --outdir="$ZYFLOW_CONSOLE/new"
  install -C -m 644 "$ZYFLOW_CONSOLE"/new/* "$ZYFLOW_CONSOLE"
}
# in_browser FOLDER ARGS: runs Node.js with Chromium, and with the programs that were built in that folder of the target.
in_browser() {
  needs=("npm:npm" "${CHROMIUM:-chromium}:chromium"); setup
  ZYFLOW_PROGRAMS="$CARGO_TARGET_DIR/$1" ZYFLOW_SCREENSHOTS="$CARGO_TARGET_DIR/screenshots" timeout --foreground 15m node "${@:2}"
}
console_tests() {
  local file
  say "the console in Chromium; screenshots go to $CARGO_TARGET_DIR/screenshots"
  for file in "$console"/tests/*.test.js; do in_browser debug --test-reporter=spec "$file"; done
}

deny() {
  local root="$cache/tools"
  if ! "$root/bin/cargo-deny" --version 2>/dev/null | grep -q "$deny_version"; then
    say "installing cargo-deny $deny_version (once)"
    CARGO_TARGET_DIR="$cache/tools-target" cargo install --quiet --debug --locked --root "$root" "cargo-deny@$deny_version" >&2
    rm -rf "$cache/tools-target"
  fi
  PATH="$root/bin:$PATH" cargo deny --log-level warn check bans licenses sources
}

# before_build FOLDER NEXT: warns of a first build into that folder of the target; NEXT says what the command does after it.
before_build() {
  if [ ! -d "$CARGO_TARGET_DIR/$1/deps" ]; then
    say "first build: RocksDB, SQLite and 400 Rust libraries, about 14 minutes on two cores; later builds take seconds"
    say "then: $2"
  fi
  bundle
}
# dev_binaries NEXT [ARGS]: builds both programs, and what cargo's ARGS name.
dev_binaries() {
  before_build debug "$1"
  cargo build -p zyflow-node -p zyflow-client --bins "${@:2}"
}
# release_binaries NEXT [EXAMPLE]: builds both programs optimised, and an example of tests/.
release_binaries() {
  before_build release "$1"
  if [ "$pgo" = yes ]; then
    deploy/pgo.sh "$CARGO_TARGET_DIR/release" "${@:2}"
  else
    cargo build --release -p zyflow-node -p zyflow-client --bins ${2:+-p zyflow-tests --example "$2"}
  fi
}
# measure NAME ARGS: runs an example of tests/, built at once with the programs that it measures.
measure() {
  release_binaries "the measurements" "$1"
  exec "$CARGO_TARGET_DIR/release/examples/$1" "${@:2}"
}

# The etcd in PATH, or else the newest one, built from its Go module.
find_etcd() {
  PATH="$PATH:$cache/etcd"
  command -v etcd >/dev/null && return
  command -v go >/dev/null || die "etcd is missing: install it, or install Go, with which it is built"
  say "building etcd (once)"
  mkdir -p "$cache/etcd"
  (cd "$cache/etcd" && echo 'module peer' >go.mod && go get go.etcd.io/etcd/server/v3@latest && go build -o etcd go.etcd.io/etcd/server/v3)
}

cmd_setup() { say "ready: C++ compilers, libclang, ccache and mold are there"; }
cmd_demo() { dev_binaries "three nodes and five checkouts start, and you see what to try"; exec "$CARGO_TARGET_DIR/debug/zyflow" demo "$@"; }
cmd_install() {
  local folder="${1:-$HOME/.local/bin}" program
  release_binaries "zyflow and zyflowd are copied to $folder"
  mkdir -p "$folder"
  # A running program can't be written over: `install` puts a new file in its place.
  for program in zyflow zyflowd; do install -m 755 "$CARGO_TARGET_DIR/release/$program" "$folder/$program"; done
  say "installed zyflow and zyflowd in $folder"
  case ":$PATH:" in
    *":$folder:"*) say "try: zyflow demo" ;;
    *) say "$folder isn't in your PATH; try: export PATH=\"$folder:\$PATH\"; zyflow demo" ;;
  esac
}
# A Debian package, a tar file and a container image, in DIR.
cmd_package() {
  needs=("umoci:umoci" "dpkg-deb:dpkg" "npm:npm"); setup
  local out="${1:-$CARGO_TARGET_DIR/package}" version pages="$CARGO_TARGET_DIR/pages"
  version="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)"
  release_binaries "they are packed" pages
  # Apart: beside an example, cargo would give zyflowd the failpoints that jepsen's tests ask for.
  cargo build --release -p zyflow-jepsen --bins
  "$CARGO_TARGET_DIR/release/examples/pages" "$pages"
  deploy/package.sh "$version" "$CARGO_TARGET_DIR/release" "$pages" "$out"
}
# The same commands, with programs that are optimised by a profile.
cmd_pgo() {
  case "${1:-}" in install | package | bench) ;; *) die "write ./x pgo install, ./x pgo package or ./x pgo bench, with their arguments" ;; esac
  pgo=yes
  "cmd_$1" "${@:2}"
}
# The command line alone, which is the agent too, as one static program for any Linux on each ARCH (x86_64, aarch64). Zig compiles its parts in C.
cmd_portable() {
  local out="${1:-$CARGO_TARGET_DIR/portable}" tools="$cache/zig" arches=("${@:2}") arch target
  [ "${#arches[@]}" -gt 0 ] || arches=(x86_64 aarch64)
  for arch in "${arches[@]}"; do
    case "$arch" in x86_64 | aarch64) ;; *) die "there is no static program for \`$arch\`: write x86_64 or aarch64" ;; esac
  done
  command -v pip3 >/dev/null || die "pip3 is missing, which brings Zig: install python3-pip"
  if [ ! -x "$tools/bin/cargo-zigbuild" ]; then
    say "installing zig and cargo-zigbuild (once)"
    pip3 install --quiet --target "$tools" "ziglang==0.17.1" "cargo-zigbuild==0.24.1"
  fi
  for arch in "${arches[@]}"; do
    target="$arch-unknown-linux-musl"
    if command -v rustup >/dev/null; then rustup --quiet target add "$target"; fi
    say "zyflow for $target"
    env -u CC -u CXX -u RUSTFLAGS PYTHONPATH="$tools" PATH="$tools/bin:$PATH" CARGO_PROFILE_RELEASE_STRIP=true \
      cargo-zigbuild zigbuild --release --locked -p zyflow-client --bin zyflow --target "$target"
    install -D -m 755 "$CARGO_TARGET_DIR/$target/release/zyflow" "$out/$arch/zyflow"
    say "it is $out/$arch/zyflow"
  done
}
# repeat_failures LOG: thousands of lines follow a test that failed early, so the beginning of what it said is repeated at the end.
repeat_failures() {
  awk -v all="$1" '
    /^---- .* ----$/ { if (!failed++) print "\nThe tests that failed, from " all ":"; left = 40 }
    /^(stack backtrace|failures):$/ { left = 0 }
    left-- > 0' "$1"
}
# Cargo builds both programs with the tests, so that nothing is built twice.
cmd_test() {
  bundle
  local log="$CARGO_TARGET_DIR/tests.log"
  say "tests"
  cargo test --workspace --no-fail-fast "$@" | tee "$log" || { repeat_failures "$log"; exit 101; }
  [ $# -gt 0 ] || console_tests
}
cmd_console() { dev_binaries "the console is tested"; console_tests; }
cmd_bench() {
  case "${1:-}" in
    --agents | --join | --rights | --files | --delays | --hangs | --overhead) measure "${1#--}" "${@:2}" ;;
    # With an example, so that the libraries are those of the other measurements and need no second build.
    --console) release_binaries "the measurements" overhead; in_browser release "$console/tests/bench.js" "${@:2}"; return ;;
    --batches | --bounds | --overload | --large | --growth) measure limits "$@" ;;
    --vs) find_etcd; measure versus "${@:2}" ;;
    --distance | --flapping) exec cargo run --release --quiet -p zyflow-raft --example "${1#--}" -- "${@:2}" ;;
  esac
  release_binaries "the measurements"
  exec deploy/bench.sh "$CARGO_TARGET_DIR/release" "$@"
}
# Writers that compare before they set, N races; a lost update ends it with 1.
cmd_races() { measure races "$@"; }
# Certificates of minutes, new CAs and new data keys, so many minutes long.
cmd_trust() { measure trust "$@"; }
cmd_editors() { cargo build --workspace --bins --example editors; exec "$CARGO_TARGET_DIR/debug/examples/editors" "$@"; }
# [watch] [SECONDS] [SEED], or the arguments of jepsen.
cmd_chaos() {
  dev_binaries "the faults begin" -p zyflow-jepsen
  case "${1:-30}" in
    watch) set -- test --fault kill --workload watch --rate 2000 --seconds "${2:-30}" --seed "${3:-1}" ;;
    [0-9]*) set -- test --fault kill --seconds "${1:-30}" --seed "${2:-1}" ;;
  esac
  exec "$CARGO_TARGET_DIR/debug/jepsen" "$@"
}
# Nodes with bugs that are planted on purpose: is each of them found?
cmd_selftest() {
  cargo build -p zyflow-node --features planted
  install -D "$CARGO_TARGET_DIR/debug/zyflowd" "$CARGO_TARGET_DIR/planted/zyflowd"
  dev_binaries "bugs are planted" -p zyflow-jepsen
  exec "$CARGO_TARGET_DIR/debug/jepsen" self-test --planted "$CARGO_TARGET_DIR/planted/zyflowd" "$@"
}
# Random schedules of the rules of checkouts: how many, from which seed on. A twentieth as many are days of three people at work.
cmd_model() {
  local count="${1:-1000000}" seed="${2:-1}"
  ZYFLOW_MODEL_SCHEDULES="$count" ZYFLOW_MODEL_SEED="$seed" \
    cargo test --release --quiet -p zyflow-checkout --lib model::world::random -- --nocapture
  ZYFLOW_MODEL_SCHEDULES="$((count / 20 + 1))" ZYFLOW_MODEL_SEED="$seed" \
    cargo test --release --quiet -p zyflow-checkout --lib model::world::a_day -- --nocapture
}
# A whole cluster in simulated time, so many hours of it. As a release build: the seeds of `./x test` run with openraft's own assertions.
cmd_sim() { bundle; ZYFLOW_SIM_HOURS="${1:-1}" cargo test --release --quiet -p zyflow-node -p zyflow-client -p zyflow-tests --test sim; }
# libFuzzer over parse, diff and merge, so many seconds each. Coverage by plain code generation flags: a stable compiler will do.
cmd_fuzz() {
  local seconds="${1:-60}" host name found="$CARGO_TARGET_DIR/fuzz"
  host="$(rustc -vV | sed -n 's/^host: //p')"
  say "building the fuzz targets"
  RUSTFLAGS="--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1 -Clink-arg=-lstdc++" \
    cargo build --quiet --locked --release --manifest-path tests/fuzz/Cargo.toml --target "$host"
  for name in parse diff merge; do
    say "fuzzing $name for $seconds s; what it found before is in $found/$name"
    mkdir -p "$found/$name"
    "$CARGO_TARGET_DIR/$host/release/$name" -max_total_time="$seconds" -max_len=4096 -timeout=10 -print_final_stats=1 -verbosity=0 \
      -artifact_prefix="$found/$name-" "$found/$name" "tests/fuzz/seeds/$name" 2>&1 | grep -vE '^"|^###### '
  done
}
cmd_verify() {
  room
  needs=("mkntfs:ntfs-3g" "promtool:prometheus"); setup
  bundle
  say "format"; cargo fmt --all --check; "$console/node_modules/.bin/prettier" --check --log-level warn "$console"/{src,tests}
  say "clippy"; cargo clippy --workspace --all-targets --quiet -- -D warnings
  cargo clippy -p zyflow-node --features planted --quiet -- -D warnings
  cmd_test
  say "docs"; RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --quiet
  say "cargo deny"; deny
  say "alerts"; (cd deploy/monitoring && promtool test rules alerts.test.yml)
  say "verify: all green"
}
cmd_help() {
  cat <<'HELP'
./x demo [--once]   three nodes on loopback with TLS and five checkouts; --once leads them through a script and exits 0 or 1
./x install [DIR]   builds zyflow and zyflowd (release) and copies them to ~/.local/bin or DIR
./x package [DIR]   a Debian package, a tar file and a container image (release build)
./x pgo install     also package and bench: with profile-guided optimisation, for which both programs are built twice
./x portable [DIR [ARCH...]]  zyflow alone as one static program, for machines that run an agent and no node (x86_64 aarch64)
./x test            every test, doctests included
./x console         only the tests of the web console, in Chromium, with screenshots
./x verify          the whole gate: format, clippy, tests, docs, cargo deny, tidy
./x bench           durable writes per second at 1, 64 and 256 clients (release build), then saves among 20 checkouts of 50 files
./x bench --vs etcd [S]  writes and reads beside etcd (the one in PATH, or built with Go), in turn, S seconds each (60)
./x bench --batches [N]  how fast N edits (1,000,000) are recorded in batches, and the bytes on disk for each
./x bench --bounds [S]  each figure beside its bound: the same load without the work that limits it, in turn, S seconds each (3)
./x bench --overload [S]  ten times the load that the cluster takes, at the leader and then at a follower, S seconds each (60)
./x bench --large [N]  the memory of a node that gets N notes of 64 KiB at once (16,384), from callers who wait two minutes
./x bench --growth [N]  the figures with N tasks (1,000,000), as ratios to those with a tenth
./x bench --reads   queries and lists of now and of the past, as ratios (release build)
./x bench --join [N [NODES]]  seconds, memory and disk that joining N tasks costs (1,000,000 on 3 nodes), by the log and by a snapshot
./x bench --agents [N [P [E [S]]]]  what N workstations cost that follow P projects, and how long E edits a second take, S seconds long
                      (1000 50 100 30; release build)
./x bench --files [N...]  seconds, processor time and memory until N task files are on a second machine (100 1000 10000);
                      --pull: one `git pull` in 20 checkouts; --tree: 100 task files among 500,000 others
./x bench --rights    what rights cost: writes and reads a second with 100,000 grants, as ratios to a cluster without rights
./x bench --console [N]  how long the board takes to show N tasks (10,000), and a change that was made elsewhere
./x bench --overhead  what metrics and traces cost; --hangs: commits and saves while a disk, a mount, a query and a webhook hang (root)
./x bench --delays    the longest that heartbeats and commits wait while large things are done (release build)
./x bench --distance [MS...]  writes, and pauses after a leader's death, among five nodes that far apart (0 100 200 400; release build)
./x bench --flapping [N]  the longest pauses of writers while links go up and down every second, N times (20; release build)
./x races [N]       N races of writers that compare before they set (10,000; release build): none may lose an update
./x trust [M]       writers for M minutes (60) on nodes that get new certificates, CAs and data keys all the time: none may fail
./x editors [N] [S] N sequences of three people with editors and git at once, from seed S on (200 from 1): does a task lose its state?
./x model [N] [S]   N random schedules of the rules of checkouts from seed S on (release build; 1,000,000 from 1)
./x sim [H]         H simulated hours (1) of whole clusters with people, editors, git and faults, each decided by a seed
./x fuzz [S]        libFuzzer over parse, diff and merge, S seconds each (60)
./x chaos [S] [N]   nodes are killed for S seconds (30), from seed N on (1); watch S N: what watchers are told of it
./x chaos test ...  any fault and workload: docs/chaos.md
./x selftest        fourteen bugs are planted in the nodes, and each has to be found by the checks of `./x chaos`
./x setup           only installs what is missing
HELP
}

name="${1:-help}"; [ $# -gt 0 ] && shift
declare -F "cmd_$name" >/dev/null || { cmd_help >&2; die "no command \`$name\`"; }
[ "$name" = help ] || { setup; build_env; }
"cmd_$name" "$@"
