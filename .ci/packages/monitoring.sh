#!/usr/bin/env bash
# The alert rules and the dashboard, by Prometheus' own programs: the rules with made-up series, then rules and
# panels with three voters and a worker on loopback, which are stopped one by one.
#
# usage: monitoring.sh FOLDER   with kedge and kedgectl
# needs: curl, jq, openssl; prometheus and promtool, else Debian's are unpacked into a temporary folder
set -euo pipefail
programs=$(cd "${1:?usage: monitoring.sh FOLDER}" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need curl jq openssl

make_work_folder
have_prometheus() { command -v prometheus >/dev/null && command -v promtool >/dev/null; }
# Not installed, because that would start a service. Since Debian 13 promtool has a package of its own.
PATH=$PATH:$work/debian/usr/bin
for package in prometheus promtool; do
  if have_prometheus; then break; fi
  (cd "$work" && timeout 300 apt-get download "$package" && dpkg-deb --extract "$package"_*.deb debian) \
    >>"$work/apt.log" 2>&1 || true
done
if ! have_prometheus; then
  echo "!!! SKIPPED: apt-get cannot download prometheus; run apt-get update, or add prometheus and promtool to PATH"
  exit 0
fi

rules=$PWD/node/package/monitoring/alerts.yaml
promtool check rules --lint-fatal "$rules"
promtool test rules .ci/packages/alerts.test.yaml
while read -r alert; do
  grep -q "alertname=\"$alert\"" .ci/packages/alerts.test.yaml || die "no test makes $alert fire"
done < <(sed -n 's/.*- alert: //p' "$rules")
echo "ok: each of $(grep -c -- '- alert: ' "$rules") alerts fires when it should, and not before"

export KEDGE_FEEDS_MIRROR=$PWD/.ci/e2e/feeds XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache
KEDGE_ADMIN_PASSWORD=$(openssl rand -hex 16)
export KEDGE_ADMIN_PASSWORD
(umask 077 && openssl rand -hex 16 >"$work/passphrase")
mkdir "$work/backups"
printf '[work.backups]\nto = "%s"\npassphrase_file = "%s"\n' "$work/backups" "$work/passphrase" >"$work/settings.toml"
urls=()
admin() {
  KEDGE_URL=${urls[0]} KEDGE_USERNAME=admin KEDGE_PASSWORD=$KEDGE_ADMIN_PASSWORD "$programs/kedgectl" "$@" 2>>"$work/admin.log"
}
add_node() { # COMMAND…
  local name=node-${#urls[@]}
  cp "$work/settings.toml" "$work/$name.toml"
  await_node "$work/$name.log" "$programs/kedge" "$@" --config "$work/$name.toml" --data-dir "$work/$name" \
    --listen 127.0.0.1:0
  running+=("$node_pid") urls+=("$node_url")
}
first=127.0.0.1:$(free_port)
add_node up --peer-listen "$first"
for role in voter voter worker; do
  add_node join "$first" --token "$(admin cluster token -q --role "$role")" --peer-listen "127.0.0.1:$(free_port)"
done

prometheus=127.0.0.1:$(free_port)
jq --null-input --arg rules "$rules" '{global: {scrape_interval: "1s", evaluation_interval: "1s"}, rule_files: [$rules],
  scrape_configs: [{job_name: "kedge", static_configs: [{targets: $ARGS.positional}]}]}' \
  --args "${urls[@]#http://}" >"$work/prometheus.yml"
prometheus --config.file "$work/prometheus.yml" --storage.tsdb.path "$work/series" --web.listen-address "$prometheus" \
  >"$work/prometheus.log" 2>&1 &
running+=($!)
started=$EPOCHSECONDS

ask() { curl --silent --show-error --fail-with-body --max-time 30 "http://$prometheus/api/v1/$1" "${@:2}"; }
until_found() { # QUERY
  local end=$((SECONDS + 120))
  until ask query --data-urlencode "query=$1" 2>&1 | jq -e '.data.result | length > 0' >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "Prometheus does not find $1; alerts: $(ask alerts)"
    sleep 0.5
  done
}
# Their conditions hold. How long they wait before they fire is tested above.
until_alerts() { # NAME…
  local name query
  query="count(count by (alertname) (ALERTS)) == $#"
  for name in "$@"; do query+=" and on () ALERTS{alertname=\"$name\"}"; done
  until_found "$query"
}

until_found 'sum(up) == 4'
admin system backups run >/dev/null
until_found 'kedge_job_duration_seconds_count{kind="sync_feeds"}'
until_found 'min(count_over_time(kedge_raft_term[1m])) > 5 and on () absent(ALERTS)'
echo "ok: $(prometheus --version 2>&1 | sed -n '1s/ (.*//p') scrapes four nodes; no alert is pending"

# promtool reads only the text format before OpenMetrics, where counters and infos are declared with their endings.
for url in "${urls[@]}"; do
  curl --silent --fail "$url/metrics" >"$work/metrics"
  awk 'NR == FNR { if ($2 == "TYPE") ending[$3] = $4 == "counter" ? "_total" : $4 == "info" ? "_info" : ""; next }
    $2 == "TYPE" && $4 == "info" { $4 = "gauge" }
    $2 == "TYPE" || $2 == "HELP" { $3 = $3 ending[$3] } 1' "$work/metrics" "$work/metrics" | promtool check metrics
done
echo "ok: promtool finds no fault in their metrics"

stop_process "${running[2]}" KILL
until_alerts KedgeNodeLost
stop_process "${running[1]}" KILL
until_alerts KedgeNodeLost KedgeNoQuorum
[ "$(curl --silent --output /dev/null --write-out '%{http_code}' --user "admin:$KEDGE_ADMIN_PASSWORD" \
  "${urls[0]}/v2/images")" = 503 ] || die "a node without quorum answers"
until_found 'count_over_time(kedge_http_requests_total{route="/v2/images",status="503"}[1m]) > 2'
for index in 0 3; do stop_process "${running[index]}" KILL; done
running=("${running[4]}")
until_alerts KedgeDown
ask rules | jq -e '[.data.groups[].rules[].health] | unique == ["ok"]' >/dev/null || die "a rule fails: $(ask rules)"
echo "ok: KedgeNodeLost, KedgeNoQuorum and KedgeDown follow the nodes that stop"

count=0
while read -r query; do
  ask query_range --data-urlencode "query=$query" --data "start=$started&end=$EPOCHSECONDS&step=1" >"$work/answer.log" ||
    die "Prometheus refuses $query"
  jq -e '.data.result | length > 0' "$work/answer.log" >/dev/null || die "a panel stays empty: $query"
  count=$((count + 1))
done < <(jq -r '.panels[].targets[].expr | gsub("\\$job"; "kedge") | gsub("\\$__rate_interval"; "1m")' \
  node/package/monitoring/dashboard.json)
[ "$count" -gt 0 ] || die "the dashboard has no query"
echo "ok: each of the dashboard's $count queries finds series"
