# Finds and installs the prerequisites of the checks. Source it from the repository root.
#
# env:   CI_CACHE   directory for tools and builds that are reused (default: ~/.cache/kedge-ci)
# shellcheck shell=bash

cache=${CI_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/kedge-ci}
PATH=$PATH:/usr/sbin

# The source of each prerequisite: an installer and its packages, or "manual" and an instruction.
declare -A tool_sources=(
  [aarch64-linux-gnu-gcc]='apt gcc-aarch64-linux-gnu'
  [busybox]='apt busybox-static'
  [c++]='apt g++'
  [cc]='apt build-essential'
  [chromedriver]='apt chromium-driver'
  [dnsmasq]='apt dnsmasq-base'
  [docker-credential-ecr-login]='apt amazon-ecr-credential-helper'
  [docker-credential-pass]='apt golang-docker-credential-helpers'
  [go]='apt golang-go'
  [htpasswd]='apt apache2-utils'
  [initdb]='apt postgresql'
  [ip]='apt iproute2'
  [java]='apt default-jre-headless'
  [ldapadd]='apt ldap-utils'
  [musl-gcc]='apt musl-tools'
  [mvn]='apt maven'
  [nginx]='apt nginx-light'
  [node]='apt nodejs'
  [objcopy]='apt binutils'
  [pgrep]='apt procps'
  [qemu-aarch64-static]='apt qemu-user-static'
  [rpmbuild]='apt rpm'
  [samba]='apt samba-ad-dc samba-ad-provision'
  [systemd-nspawn]='apt systemd-container'
  [unshare]='apt util-linux'
  [wine]='apt wine wine64'
  [x86_64-w64-mingw32-gcc]='apt gcc-mingw-w64-x86-64-win32'
  [/usr/bin/etcd]='apt etcd-server'
  [/usr/bin/time]='apt time'
  [/usr/lib/dovecot/submission]='apt dovecot-submissiond'
  [/usr/lib/podman/aardvark-dns]='apt aardvark-dns'
  [/usr/lib/podman/netavark]='apt netavark'
  [/usr/lib/squid/security_file_certgen]='apt squid-openssl'

  [actionlint]='conda actionlint=1.7.12'
  [cargo-deny]='conda cargo-deny=0.19.0'
  [cosign]='conda cosign=3.0.4'
  [docker-compose]='conda docker-compose=5.5.1'
  [helm]='conda kubernetes-helm=4.2.0'
  [kube-apiserver]='conda kubernetes-server=1.34.3'
  [kube-controller-manager]='conda kubernetes-server=1.34.3'
  [kubectl]='conda kubernetes-client=1.34.3'
  [oras]='conda oras=1.2.3'
  [traefik]='conda traefik=3.7.1'
  [trivy]='conda trivy=0.70.0'

  [check-jsonschema]='pip check-jsonschema==0.* PyYAML==6.*'
  [moto_server]='pip moto[server]==5.*'
  [cargo-fuzz]='cargo cargo-fuzz@0.13.2'
  [aarch64-unknown-linux-musl]='rustup aarch64-unknown-linux-musl'
  [x86_64-pc-windows-gnu]='rustup x86_64-pc-windows-gnu'
  [x86_64-unknown-linux-musl]='rustup x86_64-unknown-linux-musl'

  [aarch64-linux-musl-gcc]='manual run: dpkg --add-architecture arm64; apt-get update; apt-get install musl-dev:arm64'
  [docker]='manual install the Docker client (no daemon is needed)'
  [namespaces]='manual run as root on a machine that allows mount, network and PID namespaces'
  [root]='manual run as root'
)

# A prerequisite without an entry is the Debian package of the same name.
tool_source() { echo "${tool_sources[$1]:-apt $1}"; }

# The name includes the version, so changing a version installs the tool again.
tool_directory() { echo "$cache/tools/$(tool_source "$1" | tr -cs 'A-Za-z0-9.\n' -)"; }

have_tool() { # NAME
  case $1 in
    python3-venv) python3 -c 'import ensurepip, venv' ;;
    python3-pip) python3 -m pip --version ;;
    # The scripts import the module. A shim of pyenv provides the command even if only another Python has it.
    moto_server) command -v moto_server && python3 -c 'import moto' ;;
    initdb) command -v initdb || compgen -G '/usr/lib/postgresql/*/bin/initdb' ;;
    x86_64-pc-windows-gnu | *-unknown-linux-musl) test -d "$(rustc --print target-libdir --target "$1")" ;;
    root) test "$(id -u)" -eq 0 ;;
    namespaces) unshare --mount --net --pid --fork true ;;
    *) command -v "$1" ;;
  esac >/dev/null 2>&1
}

# use_tools NAME…: adds the cached tools among these to PATH.
use_tools() {
  local tool directory
  for tool in "$@"; do
    directory=$(tool_directory "$tool")/bin
    if [ -x "$directory/$tool" ]; then PATH=$directory:$PATH; fi
  done
}

# report_missing_tools NAME…: prints a "!!! SKIPPED" line with the fix for each missing prerequisite, and then fails.
report_missing_tools() {
  local tool installer packages fix status=0
  for tool in "$@"; do
    if have_tool "$tool"; then continue; fi
    read -r installer packages < <(tool_source "$tool")
    case $installer in
      apt) fix="run: apt-get install $packages" ;;
      conda) fix="install $packages from conda-forge, or add another build to PATH" ;;
      pip) fix="install $packages in a virtual environment, and activate it" ;;
      cargo) fix="run: cargo install --locked $packages" ;;
      rustup) fix="run: rustup target add $packages" ;;
      manual) fix=$packages ;;
    esac
    echo "!!! SKIPPED: $tool is missing; $fix"
    status=1
  done
  return "$status"
}

# skip_reasons LOG: prints the checks that a script reported as skipped, whatever its exit status was.
skip_reasons() { sed -nE 's/^(!!! SKIPPED|skipped): //p' "$1"; }

install_with_apt() { # PACKAGE…
  local sudo=()
  [ "$(id -u)" -eq 0 ] || sudo=(sudo -n)
  if [ -z "${apt_updated:-}" ]; then
    # One broken package source must not keep the others from being used.
    "${sudo[@]}" apt-get update -qq || echo "!!! apt-get update failed; using the existing package lists"
    apt_updated=yes
  fi
  "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
    -o DPkg::Lock::Timeout=300 "$@" >/dev/null
}

install_with_conda() { # NAME DIRECTORY PACKAGE=VERSION
  if ! have_tool micromamba && [ "$1" = cargo-deny ]; then
    cargo install --locked --quiet --root "$2" cargo-deny --version "${3#*=}"
    return
  fi
  # Only the tool goes on PATH, because its environment may contain another python3 or openssl.
  [ -x "$2/env/bin/$1" ] || micromamba create --quiet -y -p "$2/env" -c conda-forge "$3" || return
  mkdir -p "$2/bin" && ln -sf "../env/bin/$1" "$2/bin/$1"
}

# install_tools NAME…: installs the missing prerequisites. After a failure it continues, so that the other checks run.
install_tools() {
  local tool words directory
  for tool in "$@"; do
    use_tools "$tool"
    read -ra words < <(tool_source "$tool")
    if have_tool "$tool" || [ "${words[0]}" = manual ]; then continue; fi

    echo "installing ${words[*]:1}"
    directory=$(tool_directory "$tool")
    case ${words[0]} in
      apt) install_with_apt "${words[@]:1}" ;;
      conda) install_with_conda "$tool" "$directory" "${words[1]}" ;;
      pip) python3 -m venv "$directory" && "$directory/bin/pip" install --quiet "${words[@]:1}" ;;
      cargo) cargo install --locked --quiet --root "$directory" "${words[1]}" ;;
      rustup) rustup target add "${words[1]}" ;;
    esac || echo "!!! failed to install ${words[*]:1}"
    use_tools "$tool"
  done
}

# Makes all parts of a long run share one debug build, and ignores binaries that the caller's environment names.
use_ci_builds() {
  export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_TERM_PROGRESS_WHEN=never PYTHONDONTWRITEBYTECODE=1
  unset KEDGE KEDGECTL KEDGECTL_EXE MKIMAGE PROVE FLOOR
}
