#!/usr/bin/env bash
# Follows docs/install.md from empty machines on, with the commands that stand there: machines.sh PACKAGE.deb
#
# A machine is a network namespace with systemd as its first process, and a copy of this one's file system, whose changes stay in memory.
set -euo pipefail
package=$(realpath "$1"); here=$(realpath "$(dirname "$0")"); page=$here/../docs/install.md
work=$(mktemp -d /tmp/zyflow-machines-XXXXXX); net=zyflow$$
machines=(10.0.0.1 10.0.0.2 10.0.0.3 "Ann's machine")
declare -A number=([10.0.0.1]=1 [10.0.0.2]=2 [10.0.0.3]=3 ["Ann's machine"]=9)
groups=$(findmnt -nt cgroup2 -o TARGET | head -1)

end() {
  local id
  for id in "${number[@]}"; do
    # The first process of a machine takes all others with it.
    if [ -e "$work/$id/init" ]; then kill -KILL "$(cat "$work/$id/init")" && tail --pid="$(cat "$work/$id/init")" -f /dev/null; fi
    umount -R "$work/$id/disk" 2>/dev/null || true
    ip netns del "$net-$id" 2>/dev/null || true
    find "$groups/$net-$id" -depth -type d -exec rmdir {} + 2>/dev/null || true
  done
  ip netns del "$net" 2>/dev/null || true
  umount -R "$work/base/disk" 2>/dev/null || true
  umount "$work" 2>/dev/null || true
  rmdir "$work"
}
trap end EXIT

copy_of() { # folder, lower layers: a file system that begins as they are
  mkdir -p "$1"/{upper,work,disk}
  mount -t overlay overlay -o "lowerdir=$2,upperdir=$1/upper,workdir=$1/work" "$1/disk"
}

# What all machines have: this one's files, and systemd.
make_base() {
  local disk=$work/base/disk
  copy_of "$work/base" /
  if [ ! -x /lib/systemd/systemd ] || [ ! -x /usr/bin/dbus-daemon ]; then
    mount -t proc proc "$disk/proc"; mount --rbind /dev "$disk/dev"
    DEBIAN_FRONTEND=noninteractive chroot "$disk" bash -c \
      'apt-get update -qq; apt-get install -y -qq --no-install-recommends systemd systemd-sysv dbus' >"$work/apt" 2>&1 ||
      { tail "$work/apt" >&2; echo 'machines.sh: systemd could not be installed' >&2; exit 1; }
    umount "$disk/proc"; umount -l "$disk/dev"
  fi
  rm -rf "$disk"/{etc,var/lib}/zyflow "$disk"/etc/systemd/system/*.timer "$disk"/etc/systemd/system/timers.target.wants
  # A machine's network is there before it starts; udev would set it up anew.
  ln -sf /dev/null "$disk/etc/systemd/system/systemd-udevd.service"
}

make_machine() { # number
  local id=$1 own=$work/$1 waited=0 init
  ip netns add "$net-$id"
  ip -n "$net" link add "m$id" type veth peer name eth0 netns "$net-$id"
  ip -n "$net" link set "m$id" master switch up
  ip -n "$net-$id" link set lo up
  ip -n "$net-$id" addr add "10.0.0.$id/24" dev eth0
  ip -n "$net-$id" link set eth0 up
  copy_of "$own" "$work/base/upper:/"
  cp "$package" "$own/disk/zyflow_0.1.2_amd64.deb"
  mkdir "$groups/$net-$id"
  (
    echo "$BASHPID" >"$groups/$net-$id/cgroup.procs"
    exec setsid ip netns exec "$net-$id" unshare --pid --fork --mount --uts --ipc --cgroup "$here/boot.sh" "$own/disk" >"$own/log" 2>&1 </dev/null
  ) &
  # `unshare` has one child, which becomes the first process of the machine.
  local parent=$!
  until init=$(cat "/proc/$parent/task/$parent/children") && [ -n "$init" ] && echo "${init% }" >"$own/init" &&
    [[ $(on_id "$id" 'systemctl is-system-running --wait' 2>/dev/null) =~ running|degraded ]]; do
    [ $((waited += 1)) -lt 300 ] || { cat "$own/log" >&2; echo "machines.sh: machine $id doesn't start" >&2; exit 1; }
    sleep 0.1
  done
  on_id "$id" 'mv /zyflow_*.deb .'
}

on_id() { # number, command: as root there, with nothing of this shell
  nsenter -t "$(cat "$work/$1/init")" -a env -i HOME=/root USER=root XDG_RUNTIME_DIR=/run/user/0 PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive \
    bash -c "cd; $2" </dev/null
}
on() { on_id "${number[$1]}" "$2"; }

follow() { # machine, command as it stands on the page
  local said command=${2//TOKEN/${token:-}}; command=${command//LINK/${link:-}}
  printf '\n%s# %s\n' "$1" "$2"
  if ! said=$(on "$1" "$command" 2>&1); then
    printf '%s\n' "$said"; echo "machines.sh: this command of docs/install.md failed on $1: $2" >&2; exit 1
  fi
  printf '%s\n' "$said" | tail -12
  token=$(sed -n 's/^token  *//p' <<<"$said" | grep . || echo "${token:-}")
  link=$(sed -n 's/^then  *zyflow join //p' <<<"$said" | grep . || echo "${link:-}")
}

mount -t tmpfs tmpfs "$work"
ip netns add "$net"
ip -n "$net" link add switch type bridge; ip -n "$net" link set switch up
make_base
for machine in "${machines[@]}"; do make_machine "${number[$machine]}"; done

# Ann is logged in.
on "Ann's machine" 'systemctl start user@0'

# Each command of the page with the machine that stands above it; `each machine` is all of them.
commands=$(awk '/^\*\*On / { sub(/^\*\*On /, ""); sub(/\*\*.*/, ""); where = $0 } /^## / { where = "" } /^    / && where { sub(/^    /, ""); print where "\t" $0 }' "$page")
[ "$(wc -l <<<"$commands")" -ge 9 ] || { echo "machines.sh: docs/install.md has fewer commands than it had" >&2; exit 1; }
again=()
while IFS=$'\t' read -r where command <&3; do
  case $command in
    'zyflow cluster token'* | 'zyflow cluster join'*) again+=("$where"$'\t'"$command") ;;
    *)
      # "Repeat both steps for each further machine."
      for line in "${again[@]}"; do
        line=${line//10.0.0.2/10.0.0.3}
        follow "${line%%$'\t'*}" "${line#*$'\t'}"
      done
      again=()
      ;;
  esac
  if [ "$where" = 'each machine' ]; then
    for machine in "${machines[@]}"; do follow "$machine" "$command"; done
  else
    follow "$where" "$command"
  fi
done 3<<<"$commands"

# What the page promises.
for machine in 10.0.0.1 "Ann's machine"; do
  voters=$(on "$machine" 'zyflow cluster status -o json' | grep -o '"role":"voter"' | wc -l || true)
  [ "$voters" = 3 ] || { echo "machines.sh: $machine sees $voters voters" >&2; exit 1; }
done
# Ann's folder is in sync, and her machine keeps it so.
on 10.0.0.1 'echo "- [ ] 1 try it" >text; zyflow change create tasks.md --project web --from text'
on "Ann's machine" 'until grep -rq "try it" plans; do sleep 0.1; done; systemctl --user is-active zyflow-agent-team && sed -i "s/\[ \]/[x]/" $(grep -rl "try it" plans)'
on 10.0.0.1 'until zyflow task list --status done | grep "try it"; do sleep 0.1; done'

# An update restarts the node if all others are well, and only then.
update='apt-get install -y -qq --reinstall ./zyflow_0.1.2_amd64.deb'
process() { on 10.0.0.3 'systemctl show --property MainPID zyflowd'; }
before=$(process)
on 10.0.0.2 'systemctl stop zyflowd'
on 10.0.0.3 "$update" 2>&1 | grep 'the node still runs the release of before: not all nodes'
[ "$(process)" = "$before" ] || { echo 'machines.sh: a node was restarted while another was down' >&2; exit 1; }
on 10.0.0.2 'systemctl start zyflowd'
on 10.0.0.3 "$update" 2>&1 | grep 'the node runs the new release'
[ "$(process)" != "$before" ] || { echo "machines.sh: the node wasn't restarted" >&2; exit 1; }

# The first machine is lost for good. Its administrator's profile has learned the others.
on 10.0.0.1 'systemctl stop zyflowd'
follow 10.0.0.1 'zyflow invite bob --role member --project web'
follow "Ann's machine" 'zyflow --profile bob/client.toml join LINK && zyflow --profile bob/client.toml task list'
printf '\nthe page leads to a cluster of three voters, and a person who uses it\n'
