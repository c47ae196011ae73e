#!/usr/bin/env bash
# The one script of this project. `./x help` says what it can do; every command first installs what is missing.
set -euo pipefail
cd "$(dirname "$0")"

cache="${XDG_CACHE_HOME:-$HOME/.cache}/zyflow"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$cache/target}"
export CCACHE_DIR="${CCACHE_DIR:-$cache/ccache}"
export PATH="$cache/tools/bin:$PATH:/usr/sbin:/sbin"
pgo=no

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() { printf 'x: %s\n' "$*" >&2; exit 1; }

# shellcheck source=deploy/tools.sh
source deploy/tools.sh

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
  mkdir -p "$cache" "$CARGO_TARGET_DIR" "$CCACHE_DIR"
  cmp -s deploy/rocksdb-cxx "$cache/c++" || install -m 755 deploy/rocksdb-cxx "$cache/c++"
  install -C -m 644 deploy/rocksdb-crc32c.cc "$cache"
  export CXX="$cache/c++"
  if has ccache; then export CC="ccache gcc"; fi
  if has mold; then RUSTFLAGS="${RUSTFLAGS:--C link-arg=-fuse-ld=mold}"; fi
  # Bitcode lets `./x install` apply LTO to the dependencies of the demo and the tests (deploy/rustc-optimized).
  [[ "${RUSTFLAGS:-}" == *embed-bitcode* ]] || RUSTFLAGS="${RUSTFLAGS:-} -C embed-bitcode=yes"
  export RUSTFLAGS
  # Random tests begin at the same place each time, so that a failure is about the change; another number tries others.
  export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-1}"
}

# compile ARGS: runs Cargo with huge pages for rustc and clang, since page faults are slow in virtual machines.
compile() { MALLOC_CONF=thp:always,metadata_thp:always GLIBC_TUNABLES=glibc.malloc.hugetlb=1 cargo "$@"; }

# stage NAME COMMAND...: runs the command, and prints its time. All times are repeated when the script ends.
stage_times=()
stage() {
  local began=$SECONDS
  say "$1"
  trap 'printf "%s\n" "" "${stage_times[@]}" "$(clock "$SECONDS")  total" >&2' EXIT
  "${@:2}"
  stage_times+=("$(clock $((SECONDS - began)))  $1")
  echo "${stage_times[-1]}" >&2
}
clock() { printf '%3d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Bundles the web console, which zyflowd takes in. Its files are replaced only where they differ, so that nothing is built again for nothing.
console=node/web/console
bundle() {
  want npm:npm || { say "npm is missing, so the web console is left out"; return; }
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
  need npm:npm "${CHROMIUM:-chromium}:chromium"
  ZYFLOW_PROGRAMS="$CARGO_TARGET_DIR/$1" ZYFLOW_SCREENSHOTS="$CARGO_TARGET_DIR/screenshots" timeout --foreground 15m node "${@:2}"
}
console_tests() {
  if ! want npm:npm "${CHROMIUM:-chromium}:chromium"; then
    [ -z "${ZYFLOW_EXPECTED_SKIPS:-}" ] || die "unexpected skip: the console's tests need npm and Chromium"
    say "SKIP the console's tests: they need npm and Chromium"
    return
  fi
  say "screenshots go to $CARGO_TARGET_DIR/screenshots"
  in_browser debug --test --test-concurrency=2 --test-reporter=spec "$console"/tests/*.test.js
}

# Seconds that each part of a first build takes on two cores (docs/figures.md#first-build), and a file that shows
# that the part has been built.
declare -A build_parts=(
  [rocksdb]="290 debug/deps/liblibrocksdb_sys-*.rlib"
  [client-libraries]="340 debug/deps/librmcp-*.rlib"
  [node-libraries]="100 debug/deps/libredis-*.rlib"
  [programs]="150 debug/zyflowd"
  [tests]="660 debug/test-report"
  [optimized-client]="220 install/debug/zyflow"
  [optimized-node]="300 install/debug/zyflowd"
)
# estimate PART...: prints how long those parts take that have never been built.
estimate() {
  local part seconds file total=0
  for part; do
    read -r seconds file <<<"${build_parts[$part]}"
    compgen -G "$CARGO_TARGET_DIR/$file" >/dev/null || total=$((total + seconds))
  done
  [ "$total" = 0 ] || say "first build: about $(((total + 30) / 60)) minutes on two cores (this machine has $(nproc))"
}

# prepare_node [ARGS]: everything that zyflowd needs beyond the client. RocksDB is the longest step of a first build,
# and Cargo would start it late, so it is built first, with Cargo's ARGS.
prepare_node() {
  need "${node_packages[@]}"
  bundle
  compile build -p librocksdb-sys "$@"
}

# Selecting these packages gives the dependencies the same features as in the tests (tests/features).
programs=(-p zyflow-node -p zyflow-client -p zyflow-features)

# dev_binaries [ARGS]: builds both programs, and those of the packages that Cargo's ARGS select.
dev_binaries() {
  estimate rocksdb client-libraries node-libraries programs
  prepare_node
  compile build "${programs[@]}" --bins "$@"
}
# install_binaries ARGS: builds the programs that Cargo's ARGS select, optimized, in install/debug of the target folder.
install_binaries() {
  # Cargo rebuilds when the wrapper's path changes, so name it after its contents.
  local wrapper
  wrapper="$cache/rustc-optimized-$(sha256sum deploy/rustc-optimized | cut -c1-16)"
  install -C -m 755 deploy/rustc-optimized "$wrapper"
  RUSTC_WORKSPACE_WRAPPER="$wrapper" CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR="$CARGO_TARGET_DIR" \
    compile build --locked --target-dir "$CARGO_TARGET_DIR/install" "${programs[@]}" "$@" \
    --config=profile.dev.package.openraft.{debug-assertions,overflow-checks}=false
}
# dist_binaries [PACKAGE...]: builds both programs with full LTO, and those of further packages.
dist_binaries() {
  [ -e "$CARGO_TARGET_DIR/dist/zyflowd" ] || say "first build with full LTO: half an hour or more on two cores"
  prepare_node --profile dist
  if [ "$pgo" = yes ]; then
    deploy/pgo.sh "$CARGO_TARGET_DIR/dist" "$@"
  else
    compile build --profile dist -p zyflow-node -p zyflow-client "${@/#/--package=}" --bins
  fi
}
# measure NAME ARGS: runs a benchmark of tests/bench, built together with the programs that it measures.
measure() {
  dist_binaries zyflow-bench
  exec "$CARGO_TARGET_DIR/dist/zyflow-bench" "$@"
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

cmd_setup() { test_tools; want npm:npm "${CHROMIUM:-chromium}:chromium" || true; say "ready: the compilers and the test tools are installed"; }
cmd_demo() { dev_binaries; exec "$CARGO_TARGET_DIR/debug/zyflow" demo "$@"; }
cmd_install() {
  local folder="" names=(zyflow zyflowd) next="zyflow demo" built="$CARGO_TARGET_DIR/install/debug" word
  for word; do
    case "$word" in
      --client) names=(zyflow); next="zyflow join LINK FOLDER" ;;
      -*) die "unknown option $word: use ./x install [--client] [DIR]" ;;
      *) [ -z "$folder" ] || die "more than one folder: use ./x install [--client] [DIR]"; folder="$word" ;;
    esac
  done
  folder="${folder:-$HOME/.local/bin}"
  if ! mkdir -p "$folder" || [ ! -w "$folder" ]; then die "cannot write to $folder: name another folder"; fi
  folder="$(realpath -s "$folder")"
  if [ "$pgo" = yes ]; then
    dist_binaries; built="$CARGO_TARGET_DIR/dist"
  elif [ "${names[*]}" = zyflow ]; then
    estimate client-libraries optimized-client
    install_binaries --bin zyflow
  else
    estimate rocksdb client-libraries node-libraries optimized-client optimized-node
    prepare_node
    install_binaries --bins
  fi
  # A running program can't be written over: `install` puts a new file in its place.
  for word in "${names[@]}"; do install -m 755 "$built/$word" "$folder/$word"; done
  say "installed in $folder: ${names[*]}"
  case ":$PATH:" in
    *":$folder:"*) say "try: $next" ;;
    *) say "$folder isn't in your PATH; try: export PATH=\"$folder:\$PATH\"; $next" ;;
  esac
}
# A Debian package, a tar file and a container image, in DIR.
cmd_package() {
  need umoci:umoci dpkg-deb:dpkg npm:npm
  local out="${1:-$CARGO_TARGET_DIR/package}" version pages="$CARGO_TARGET_DIR/pages"
  version="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)"
  dist_binaries zyflow-jepsen zyflow-bench
  "$CARGO_TARGET_DIR/dist/zyflow-bench" pages "$pages"
  deploy/package.sh "$version" "$CARGO_TARGET_DIR/dist" "$pages" "$out"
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
    env -u CC -u CXX -u RUSTFLAGS PYTHONPATH="$tools" PATH="$tools/bin:$PATH" CARGO_PROFILE_DIST_STRIP=true \
      cargo-zigbuild zigbuild --profile dist --locked -p zyflow-client --bin zyflow --target "$target"
    install -D -m 755 "$CARGO_TARGET_DIR/$target/dist/zyflow" "$out/$arch/zyflow"
    say "it is $out/$arch/zyflow"
  done
}
test_tools() {
  need "${node_packages[@]}" git:git openssl:openssl redis-server:redis-server xz:xz-utils
  want mkfs.ext4:e2fsprogs mount:mount ip:iproute2 mkntfs:ntfs-3g vim:vim || say "tests that need them will be skipped"
  cargo_tool cargo-nextest 0.9.132
}
# Cargo builds the programs with the tests, so that nothing is built twice.
build_tests() {
  estimate rocksdb client-libraries node-libraries tests
  prepare_node
  compile test --workspace --no-run
}
# run_tests [ARGS]: runs nextest. Most tests wait for processes and timers, so two run on each core.
run_tests() (
  ZYFLOW_SKIP_LOG="$(mktemp)"
  trap 'rm -f "$ZYFLOW_SKIP_LOG"' EXIT
  export ZYFLOW_SKIP_LOG NEXTEST_TEST_THREADS="${NEXTEST_TEST_THREADS:-$(($(nproc) * 2))}"
  cargo nextest run --workspace --color never "$@" 2>&1 | "$CARGO_TARGET_DIR/debug/test-report"
)
doctests() { ZYFLOW_PROGRAMS="$CARGO_TARGET_DIR/debug" cargo test --workspace --doc --quiet "$@"; }
cmd_test() {
  local args=() run=run_tests
  while [ $# -gt 0 ]; do
    case "$1" in
      --doc) run=doctests ;;
      # `cargo test` takes these after `--`, where nextest refuses them.
      --nocapture | --no-capture | --show-output) export NEXTEST_SUCCESS_OUTPUT=immediate ;;
      --test-threads=*) args=("$1" "${args[@]}") ;;
      --test-threads) args=("$1=${2:?--test-threads needs a number}" "${args[@]}"); shift ;;
      --test)
        case "${2:?--test needs a name}" in
          certificates_script | cluster | integration | report | services | sim) args+=(-E "binary($2)") ;;
          # The other test files are modules of a crate's binary `integration`.
          *) args+=(-E "binary(integration) & test(/^$2::/)") ;;
        esac
        shift ;;
      *) args+=("$1") ;;
    esac
    shift
  done
  stage "test tools" test_tools
  stage "build" build_tests
  stage "tests" "$run" "${args[@]}"
  if [ "${#args[@]}" = 0 ] && [ "$run" = run_tests ]; then
    stage "doctests" doctests
    stage "console tests" console_tests
  fi
}
cmd_console() { dev_binaries; console_tests; }
cmd_bench() {
  case "${1:-}" in
    --agents | --join | --rights | --files | --delays | --hangs | --overhead | --distance | --flapping) measure "${1#--}" "${@:2}" ;;
    --batches | --bounds | --overload | --large | --growth) measure limits "$@" ;;
    --vs) find_etcd; measure versus "${@:2}" ;;
    --targets) cmd_test --profile targets --test-threads 1 "${@:2}"; return ;;
    --console) dist_binaries zyflow-bench; in_browser dist "$console/tests/bench.js" "${@:2}"; return ;;
    --dev) dev_binaries -p zyflow-bench; exec "$CARGO_TARGET_DIR/debug/zyflow-bench" "${@:2}" ;;
    list) cat tests/bench/src/usage.txt; return ;;
    [a-z]*) grep -q "^  $1 " tests/bench/src/usage.txt || die "no benchmark \`$1\`: see ./x bench list"; measure "$@" ;;
  esac
  need redis-server:redis-server
  # With the benchmark program, so that all benchmarks share one build.
  dist_binaries zyflow-bench
  exec deploy/bench.sh "$CARGO_TARGET_DIR/dist" "$@"
}
# Writers that compare before they set, N races; a lost update ends it with 1.
cmd_races() { measure races "$@"; }
# Certificates of minutes, new CAs and new data keys, so many minutes long.
cmd_trust() { measure trust "$@"; }
cmd_editors() { cmd_bench --dev editors "$@"; }
# [watch] [SECONDS] [SEED], or the arguments of jepsen.
cmd_chaos() {
  want git:git mkfs.ext4:e2fsprogs mount:mount ip:iproute2 || say "faults that need them are left out"
  dev_binaries -p zyflow-jepsen
  case "${1:-30}" in
    watch) set -- test --fault kill --workload watch --rate 2000 --seconds "${2:-30}" --seed "${3:-1}" ;;
    [0-9]*) set -- test --fault kill --seconds "${1:-30}" --seed "${2:-1}" ;;
  esac
  exec "$CARGO_TARGET_DIR/debug/jepsen" "$@"
}
# Nodes with bugs that are planted on purpose: is each of them found?
cmd_selftest() {
  need git:git mkfs.ext4:e2fsprogs mount:mount ip:iproute2
  dev_binaries --features zyflow-node/planted
  install -D "$CARGO_TARGET_DIR/debug/zyflowd" "$CARGO_TARGET_DIR/planted/zyflowd"
  dev_binaries -p zyflow-jepsen
  exec "$CARGO_TARGET_DIR/debug/jepsen" self-test --planted "$CARGO_TARGET_DIR/planted/zyflowd" "$@"
}
# Random schedules of live sync: how many, from which seed on. A twentieth as many have careful writers, and a day of work.
cmd_model() {
  local count="${1:-1000000}" seed="${2:-1}" run=(cargo test --release --quiet -p zyflow-model --lib -- --nocapture --test-threads 1)
  ZYFLOW_MODEL_SCHEDULES="$count" ZYFLOW_MODEL_SEED="$seed" "${run[@]}" world::random
  ZYFLOW_MODEL_SCHEDULES="$((count / 20 + 1))" ZYFLOW_MODEL_SEED="$seed" "${run[@]}" world::a_day world::what_was_deleted
}
# A whole cluster in simulated time, so many hours of it. As a release build: the seeds of `./x test` run with openraft's own assertions.
cmd_sim() { prepare_node --release; ZYFLOW_SIM_HOURS="${1:-1}" cargo test --release --quiet -p zyflow-node -p zyflow-client -p zyflow-tests --test sim; }
# libFuzzer over parse, diff and merge, so many seconds each. Coverage by plain code generation flags: a stable compiler will do.
cmd_fuzz() {
  local seconds="${1:-60}" host name found="$CARGO_TARGET_DIR/fuzz"
  host="$(rustc -vV | sed -n 's/^host: //p')"
  need "${node_packages[@]}"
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
gate_tools() {
  need promtool:prometheus shellcheck:shellcheck npm:npm
  cargo_tool cargo-deny 0.19.0
  prepare_node
}
check_sources() {
  cargo fmt --all --check
  "$console/node_modules/.bin/prettier" --check --log-level warn "$console"/{src,tests}
  shellcheck x .ci/run deploy/rocksdb-cxx deploy/tools.sh deploy/rustc-optimized tests/http_api/outside_tools.sh tests/src/team.sh
  cargo deny --log-level warn check bans licenses sources
  (cd deploy/monitoring && promtool test rules alerts.test.yml)
}
check_docs() { RUSTDOCFLAGS="-D warnings" compile doc --workspace --all-features --no-deps --quiet; }
# short_demo FOLDER: runs every step of the demo with the programs in that folder, outside the checkout.
short_demo() { env -C / "$(realpath "$1")/zyflow" demo --once --edits 50 --editors 5s; }
cmd_verify() {
  room
  stage "tools and RocksDB" gate_tools
  stage "format, scripts, licences and alerts" check_sources
  stage "clippy" compile clippy --workspace --all-targets --all-features -- -D warnings
  stage "docs" check_docs
  cmd_test
  stage "demo" short_demo "$CARGO_TARGET_DIR/debug"
  say "verify: all green"
}
# Installs the last commit as `cargo install` does without --locked: with the newest dependencies that fit.
fresh_install() {
  local root="$CARGO_TARGET_DIR/fresh"
  need "${node_packages[@]}"
  compile install --git "file://$PWD" --rev "$(git rev-parse HEAD)" --force --root "$root" zyflow-client zyflow-node
  "$root/bin/zyflow" demo --once
}
# Checks the HTTP API with a generated client and with Schemathesis.
api_tools() {
  dev_binaries
  [ -x "$cache/api-tools/bin/pip" ] || python3 -m venv "$cache/api-tools" || die "install Python 3 with its venv module"
  "$cache/api-tools/bin/pip" install --quiet openapi-python-client==0.29.1 schemathesis==4.32.5
  PATH="$cache/api-tools/bin:$CARGO_TARGET_DIR/debug:$PATH" tests/http_api/outside_tools.sh "$@"
}
cmd_soak() {
  if [ "${1:-}" = --api ]; then api_tools "${@:2}"; return; fi
  stage "freshly resolved dependencies" fresh_install
  [ "${1:-}" != --fresh ] || return 0
  local seed="${1:-$RANDOM}"
  stage "tests with seed $seed" env PROPTEST_RNG_SEED="$seed" ./x test
  stage "HTTP API" api_tools "$seed"
  stage "speed targets" ./x bench --targets
  stage "model" ./x model 100000 "$seed"
  stage "simulation" ./x sim
}
cmd_help() {
  cat <<'HELP'
./x demo [--once]   three nodes on loopback with TLS and five checkouts; --once leads them through a script and exits 0 or 1
./x install [DIR]   builds zyflow and zyflowd (optimized) and copies them to ~/.local/bin or DIR
./x install --client [DIR]  only zyflow, for a laptop that runs no node; needs no RocksDB
./x package [DIR]   a Debian package, a tar file and a container image (release build)
./x pgo install     also package and bench: with profile-guided optimisation, for which both programs are built twice
./x portable [DIR [ARCH...]]  zyflow alone as one static program, for machines that run an agent and no node (x86_64 aarch64)
./x test [FILTER]   every test, or those whose names contain FILTER; also takes the options of `cargo nextest run`
./x console         only the tests of the web console, in Chromium, with screenshots
./x verify          the whole gate: format, licences, clippy, docs, tests and a short demo
./x soak [SEED]     slow checks: freshly resolved dependencies (--fresh: only that), another seed, speed targets, model, simulation
./x soak --api [SEED]  only its check of /api/v1 with a generated client and Schemathesis
./x bench           durable writes per second at 1, 64 and 256 clients (release build), then saves among 20 checkouts of 50 files
./x bench [--dev] NAME  one benchmark of `./x bench list`; --dev uses the development build
./x bench --targets the tests that have speed targets, one at a time, with those targets enforced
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
./x selftest        fifteen bugs are planted in the nodes, and each has to be found by the checks of `./x chaos`
./x setup           only installs what is missing
HELP
}

name="${1:-help}"; [ $# -gt 0 ] && shift
declare -F "cmd_$name" >/dev/null || { cmd_help >&2; die "no command \`$name\`"; }
[ "$name" = help ] || { client_tools; build_env; }
"cmd_$name" "$@"
