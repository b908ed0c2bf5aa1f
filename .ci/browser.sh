#!/usr/bin/env bash
# The console in a real browser: a fresh cluster, a registry with two images, and somebody who goes from the
# printed password to an image, accepts a risk, edits a policy, and goes on at another node when theirs is
# killed. Every page is looked at by axe-core, in both themes, on a desk and on a phone; one of the images
# has markup and formulas wherever it may. It prints the clicks and seconds from the first page to the images
# that have a vulnerability. Before that, the samples of `kedge demo` are used to check that linked numbers and
# printed commands agree with their pages, and to perform the five main tasks.
#
# env:   KEDGE, KEDGECTL, MKIMAGE
#                         binaries to use; by default those of target/debug, built when they are missing
#        VENV             a virtual environment with browser/requirements.txt; by default made anew
#        PICTURES         a folder for pictures of every page
# needs: chromium, chromedriver (chromium-driver), docker-registry, skopeo, jq, curl, python3 with venv, npm,
#        and their registries. Exit status 75: the driver cannot be had.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need cargo chromium chromedriver docker-registry skopeo jq curl python3 npm

debug=$(target_dir)/debug
KEDGE=${KEDGE:-$debug/kedge}
KEDGECTL=${KEDGECTL:-$debug/kedgectl}
MKIMAGE=${MKIMAGE:-$debug/mkimage}
if [ ! -x "$KEDGE" ] || [ ! -x "$KEDGECTL" ] || [ ! -x "$MKIMAGE" ]; then
  cargo build --workspace --bins --locked --quiet
fi

work=$(mktemp -d)
port=$(free_port)
pids=()
cleanup() {
  local status=$? pid
  for pid in "${pids[@]}"; do stop_process "$pid" KILL; done
  [ ! -e "$work/registry/pid" ] || benchmarks/images/registry.sh stop "$port" "$work/registry"
  if [ "$status" -ne 0 ] && [ "$status" -ne 75 ]; then
    echo "--- the node's log, last lines"
    tail -n 20 "$work"/{demo,node*}.log 2>/dev/null || true
  fi
  rm -rf "$work"
}
trap cleanup EXIT

if [ -z "${VENV:-}" ]; then
  VENV=$work/venv
  if ! python3 -m venv "$VENV" >"$work/log" 2>&1 ||
    ! timeout 300 "$VENV/bin/pip" install --quiet --disable-pip-version-check \
      --requirement .ci/browser/requirements.txt >"$work/log" 2>&1; then
    tail -n 3 "$work/log" >&2
    echo "what drives the browser cannot be installed from PyPI" >&2
    exit 75
  fi
fi
"$VENV/bin/mypy" --strict --no-error-summary --cache-dir "$work/mypy" .ci/browser/*.py

if ! timeout 120 npm install --prefix "$work" --ignore-scripts axe-core@4.14.2 typescript@7 >"$work/log" 2>&1; then
  echo "!!! SKIPPED: npm cannot install axe-core and typescript; check npm's registry settings"
  exit 75
fi
export AXE_SCRIPT=$work/node_modules/axe-core/axe.min.js

# What JSDoc says of the console's own scripts.
"$work/node_modules/.bin/tsc" --allowJs --checkJs --strict --noEmit \
  --target es2023 --lib es2023,dom,dom.iterable node/web/assets/*.js

export KEDGE_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM-$RANDOM$RANDOM KEDGE_FEEDS_MIRROR=$work/feeds
export XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache

await_node "$work/demo.log" "$KEDGE" demo --listen 127.0.0.1:0
pids+=("$node_pid")
"$VENV/bin/python" .ci/browser/consistency.py "$node_url" "$KEDGECTL"
"$VENV/bin/python" .ci/browser/tasks.py "$node_url" ${PICTURES:+"$PICTURES"}
stop_process "$node_pid" TERM

# Whatever an image or a feed may say.
markup='<img src=x onerror=alert(1)>' formula='=HYPERLINK("http://example.org/","x")'
cp -R .ci/e2e/feeds "$work/feeds"
record=osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2026-990003.json
jq --arg markup "$markup" '.summary += $markup | .details += $markup
  | .references = [{type: "WEB", url: ("javascript:alert(1)//" + $markup)}]' \
  ".ci/e2e/feeds/$record" >"$work/feeds/$record"
packages=$work/odd/usr/lib/python3/dist-packages
mkdir -p "$packages/odd-1.dist-info" "$packages/odd_shop-1.dist-info" "$work/odd/srv/$markup"
printf 'Metadata-Version: 2.1\nName: kedge-demo-web\nVersion: 1.4.0\nLicense: %s\nAuthor: %s\n' \
  "$formula" "$markup" >"$packages/odd-1.dist-info/METADATA"
printf 'Metadata-Version: 2.1\nName: odd-shop\nVersion: 1\nRequires-Dist: kedge-demo-web\n' \
  >"$packages/odd_shop-1.dist-info/METADATA"
printf 'x' >"$work/odd/srv/$markup/$(printf 'a%.0s' {1..200})"
"$MKIMAGE" "$work/image" --layer .ci/e2e/root --cmd /bin/sh --expose 22/tcp >/dev/null
"$MKIMAGE" "$work/odd-image" --layer .ci/e2e/root --layer "$work/odd" --cmd "$markup" --user "$formula" \
  --label "org.opencontainers.image.title=$markup" >/dev/null
benchmarks/images/registry.sh start "$port" "$work/registry"
benchmarks/images/registry.sh push "$port" "$work/image" team/app:1
benchmarks/images/registry.sh push "$port" "$work/odd-image" team/odd:1

seed=127.0.0.1:$(free_port)
start_node "$KEDGE" "$work/data" "$work/node.log" --peer-listen "$seed"
pids+=("$node_pid")
first_pid=$node_pid first_url=$node_url
# The visitor ends it; the shell need not tell.
disown "$first_pid"
export KEDGE_URL=$first_url KEDGE_USERNAME=admin KEDGE_PASSWORD=$KEDGE_ADMIN_PASSWORD
for number in 2 3; do
  token=$("$KEDGECTL" cluster token -q)
  await_node "$work/node$number.log" "$KEDGE" join "$seed" --token "$token" \
    --data-dir "$work/data$number" --listen 127.0.0.1:0 --peer-listen "127.0.0.1:$(free_port)"
  pids+=("$node_pid")
done
"$VENV/bin/python" .ci/browser/check.py "127.0.0.1:$port" "$first_url" "$first_pid" "$node_url" \
  ${PICTURES:+"$PICTURES"}
