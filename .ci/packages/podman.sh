# Sets up a private Podman, and puts the release's kedgectl on PATH. Source it as the first process of new mount,
# network and PID namespaces, with $work and $packages set.
# shellcheck shell=bash disable=SC2154

ip link set lo up
[ -z "$(ip route)" ] || die "there is a route"
mkdir "$work/bin" "$work/feeds" "$work/operator"
echo 'nameserver 127.0.0.1' >"$work/resolv.conf"
mount --bind "$work/resolv.conf" /etc/resolv.conf
for folder in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs "$folder"; done
cp -r .ci/e2e/feeds/. "$work/feeds"
chmod -R a+rX "$work/feeds"
# Every container gets the mirror, so that the manual's lines need no change. crun refuses machines that have both
# versions of control groups.
cat >"$work/containers.conf" <<SETTINGS
[containers]
cgroups = "no-conmon"
log_driver = "k8s-file"
env = ["KEDGE_FEEDS_MIRROR=/feeds"]
volumes = ["$work/feeds:/feeds:ro"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
SETTINGS
tar -xzf "$packages"/kedge-*-linux-*.tar.gz -C "$work/bin" --strip-components=2 --wildcards '*/bin/kedgectl'
unset "${!KEDGE_@}" "${!DOCKER_@}" "${!COMPOSE_@}" "${!CONTAINER@}" {http,https}_proxy {HTTP,HTTPS}_PROXY
export CONTAINERS_CONF=$work/containers.conf DOCKER_HOST=unix:///run/engine.sock HOME=$work PATH=$work/bin:$PATH
export XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache KEDGE_PROGRESS=plain
