# shellcheck shell=bash
# Installs the tools that `./x` needs. `./x` sources this file, and provides `say`, `die` and `cache`.
# A requirement is written COMMAND:DEBIAN-PACKAGE.

# shellcheck disable=SC2034 # used by ./x
node_packages=(g++:g++ clang++:clang libclang:libclang-dev ccache:ccache pkg-config:pkg-config git:git)

has() {
  if [ "$1" = libclang ]; then
    # The names that clang-sys looks for; libclang-cpp.so.14, which comes with other packages, is none of them.
    [ -n "$(find /usr/lib* ${LIBCLANG_PATH:+"$LIBCLANG_PATH"} -maxdepth 4 \( -name libclang.so -o -name 'libclang-[0-9]*.so' \) -print -quit 2>/dev/null)" ]
  else
    command -v "$1" >/dev/null
  fi
}

# want REQUIREMENT...: installs the missing ones. Fails, and names them, if that is not possible.
want() {
  local missing=() sudo=() requirement
  for requirement; do has "${requirement%%:*}" || missing+=("${requirement##*:}"); done
  [ "${#missing[@]}" -gt 0 ] || return 0
  [ "$(id -u)" = 0 ] || sudo=(sudo)
  if has apt-get && has "${sudo[0]:-apt-get}"; then
    say "installing ${missing[*]}"
    "${sudo[@]}" apt-get update -qq &&
      "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >&2 &&
      return 0
  fi
  say "cannot install these packages: ${missing[*]}"
  return 1
}

# need REQUIREMENT...: like `want`, but ends the script on failure.
need() { want "$@" || die "install them, then run ./x again"; }

# The tools for every build.
client_tools() {
  has cargo || die "cargo is missing: install Rust 1.95 or newer (https://rustup.rs), then run ./x again"
  need g++:g++
  want ccache:ccache mold:mold || say "continuing without them"
}

# cargo_tool NAME VERSION: installs a Cargo subcommand in the cache, from conda-forge if micromamba is available.
cargo_tool() {
  local root="${cache:?}/tools"
  [[ "$("$1" --version 2>/dev/null)" != "$1 $2"* ]] || return 0
  if has micromamba && micromamba create --quiet --yes --prefix "$root/$1-$2" --channel conda-forge "$1=$2" >&2; then
    mkdir -p "$root/bin"
    ln -sf "$root/$1-$2/bin/$1" "$root/bin/$1"
  else
    say "compiling $1 $2, once: about 3 minutes on two cores"
    CARGO_TARGET_DIR="$root/target" CARGO_PROFILE_DEV_DEBUG=false \
      cargo install --debug --locked --force --root "$root" "$1@$2" >&2
    rm -rf "$root/target"
  fi
}
