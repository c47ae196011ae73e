# shellcheck shell=sh
# The vocabulary of the scenarios that team.rs plays.

plan() {
    printf '## 1. Garden\n\n- [ ] 1.1 Dig\n- [ ] 1.2 Sow (depends on 1.1)\n\n## 2. House\n\n- [ ] 2.1 Paint\n- [ ] 2.2 Sweep\n'
}

# tick NUMBER [FILE]
tick() {
    ticked=$(sed "s/\[ \] $1 /[x] $1 /" "${2:-tasks.md}")
    printf '%s\n' "$ticked" >"${2:-tasks.md}"
}

# write FILE LINE...
write() {
    file=$1
    shift
    mkdir -p "$(dirname "$file")"
    printf '%s\n' "$@" >"$file"
}

commit() { git add -A && git commit -qm "work of $HOME"; }
push() { commit && git push -qu origin HEAD; }
squash() { git pull -q && git merge -q --squash "origin/$1" && push; }
is_clean() { git status --porcelain | lacks .; }

# Both fail with the input as their message.
has() {
    text=$(cat)
    printf '%s\n' "$text" | grep -q -e "$1" || { printf 'no "%s" in:\n%s\n' "$1" "$text" >&2 && return 1; }
}
lacks() { ! grep -e "$1" >&2; }

# fails PATTERN COMMAND...
fails() {
    pattern=$1
    shift
    if output=$("$@" 2>&1); then return 1; fi
    printf '%s\n' "$output" | has "$pattern"
}

# shellcheck disable=SC2120 # The scenarios pass arguments.
tasks() { zyflow task list --project app "$@"; }
id_of() { tasks | awk "/ $1/ { print \$1 }"; }

# is TITLE STATUS
is() { tasks | has " $2 .* $1"; }

# Gives the task with this word a note, for is_same_task to check.
annotate() { id_of "$1" >"../$1.id" && zyflow task set "$(cat "../$1.id")" --note "about $1"; }
is_same_task() { id_of "$1" | diff - "../$1.id" && zyflow task show "$(id_of "$1")" | has about; }

restore() { zyflow conflict restore "$(zyflow conflict overwritten | awk "/ $1/ { print \$1 }")"; }

# Returns once the agent has read everything.
settle() { zyflow checkout rescan .; }

admin() { zyflow --profile "$HOME/../dev/client.toml" "$@"; }

# field NAME prints that line of a command's result.
field() { sed -n "s/^$1  *//p"; }
invitation() { admin invite "$@" | field 'then  *zyflow join'; }

# Runs zyflow outside every worktree.
remote() { (cd && zyflow "$@"); }

# mcp TOOL ARGUMENTS, in the current folder.
mcp() {
    printf '%s\n' \
        '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}' \
        '{"jsonrpc":"2.0","method":"notifications/initialized"}' \
        "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":{\"name\":\"$1\",\"arguments\":$2}}" | zyflow mcp
}
