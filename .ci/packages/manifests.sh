#!/usr/bin/env bash
# What a release gives to other systems, read by their own programs: the chart by Helm, chart and manifests by a real
# API server of Kubernetes under the Pod Security level "restricted", the compose file, and the files of pipelines.
# No pod runs. It installs nothing, and fails when a program is missing.
#
# usage: manifests.sh FOLDER [KUBECONFIG]   the packages that node/package/build.py makes; an API server for trials,
#                                           in which it creates the namespace kedge. Without one it starts its own
# needs: helm, kubectl, docker-compose, actionlint (conda-forge: kubernetes-helm, kubernetes-client and these names),
#        check-jsonschema (PyPI), python3 with yaml, jq, openssl, git; for its own server kube-apiserver
#        (kubernetes-server) and etcd
set -euo pipefail
packages=$(cd "${1:?usage: manifests.sh FOLDER [KUBECONFIG]}" && pwd)
given=${2:+$(realpath "$2")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need helm kubectl docker-compose actionlint check-jsonschema python3 jq openssl git

make_work_folder
# Never the cluster, the settings or the caches of whoever runs this.
export KUBECONFIG=${given:-$work/kubeconfig} KUBECACHEDIR=$work/cache XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config
tar -xzf "$packages"/kedge-*-linux-*.tar.gz -C "$work" --strip-components=1 --wildcards '*/bin/*'
kedgectl=$work/bin/kedgectl
chart=$(echo "$packages"/kedge-*-chart.tgz)

# The objects of a YAML stream, in an order of their own.
objects() {
  python3 -c 'import json, sys, yaml; json.dump(list(filter(None, yaml.safe_load_all(sys.stdin))), sys.stdout)' |
    jq --sort-keys 'sort_by(.kind, .metadata.name)'
}
refuses() { # TEXT COMMAND…: it fails, and says so
  if "${@:2}" >"$work/refusal.log" 2>&1; then die "not refused: ${*:2}"; fi
  grep -q "$1" "$work/refusal.log" || die "refused without '$1': ${*:2}"
}

start_server() {
  local port client peer token end=$((SECONDS + 180))
  need kube-apiserver etcd
  port=$(free_port) client=http://127.0.0.1:$(free_port) peer=http://127.0.0.1:$(free_port)
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$work/tokens"
  openssl genrsa -out "$work/accounts.pem" 2048 2>/dev/null
  etcd --data-dir "$work/etcd" --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >"$work/etcd.log" 2>&1 &
  running=($!)
  # Nothing makes the service accounts that pods would need. The server ends before its store does.
  kube-apiserver --etcd-servers "$client" --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port "$port" \
    --endpoint-reconciler-type none --cert-dir "$work/certificates" --token-auth-file "$work/tokens" \
    --authorization-mode RBAC --service-account-issuer kedge --service-account-key-file "$work/accounts.pem" \
    --service-account-signing-key-file "$work/accounts.pem" --service-cluster-ip-range 10.0.0.0/24 \
    --disable-admission-plugins ServiceAccount >"$work/server.log" 2>&1 &
  running=($! "${running[@]}")
  {
    kubectl config set-cluster own --server "https://127.0.0.1:$port"
    kubectl config set clusters.own.certificate-authority "$work/certificates/apiserver.crt"
    kubectl config set-credentials admin --token "$token"
    kubectl config set-context own --cluster own --user admin
    kubectl config use-context own
  } >/dev/null
  until kubectl get --raw /readyz >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "the API server did not come up"
    sleep 0.5
  done
}

others=(--set replicas=5 --set image=registry.example.com:5000/kedge --set secret=ours --set tlsSecret=tls --set storage=50Gi
  --set storageClass=fast --set cpu=1.5 --set memory=4Gi --set feedsMirror=https://mirror.example.com/feeds)
cat >"$work/values.yaml" <<'VALUES'
replicas: 1
cpu: 2
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists, effect: NoSchedule}]
annotations: {example.com/scrape: "true"}
VALUES

helm lint --strict --quiet "$chart"
helm lint --strict --quiet "$chart" "${others[@]}" --values "$work/values.yaml"
refuses replicas helm template "$chart" --set replicas=2
refuses replica helm template "$chart" --set replica=3
diff <(helm template kedge "$chart" --namespace kedge | objects) <(objects <"$(echo "$packages"/kedge-*-kubernetes.yaml)")
same() { # --set NAME=VALUE…
  helm template ours "$chart" --namespace security "$@" | objects >"$work/helm.json"
  "$kedgectl" install kubernetes --name ours --namespace security "$@" | objects | diff "$work/helm.json" -
}
same --set replicas=1 --set monitor=true --set image=registry.example.com:5000/kedge:1
same "${others[@]}" --set monitor=true
# Prometheus asks a pod by its address, which no certificate names.
jq -e '.[] | select(.kind == "ServiceMonitor") | .spec.endpoints[0] | .scheme == "https" and .tlsConfig' "$work/helm.json" \
  >/dev/null || die "Prometheus cannot ask nodes with TLS"
echo "ok: Helm $(helm version --short) finds no fault, and prints the objects that kedgectl prints"

[ -n "$given" ] || start_server
kubectl create namespace kedge >/dev/null
kubectl label namespace kedge pod-security.kubernetes.io/{enforce,warn}=restricted >/dev/null
# Never for real: the server would call a webhook.
try() { kubectl apply --dry-run=server --validate=strict --warnings-as-errors --namespace kedge --filename "$1" >/dev/null; }
# The server takes the objects, and the pods that controllers would make of them. The default service account is set
# here, because the admission plugin that would set it is disabled.
takes() { # FILE
  try "$1"
  objects <"$1" | jq '.[].spec | select(.template) | [.volumeClaimTemplates[]?.metadata.name] as $claims | .template
    | .apiVersion = "v1" | .kind = "Pod" | .metadata.name = "trial" | .spec.serviceAccountName //= "default"
    | .spec.volumes += [$claims[] | {name: ., persistentVolumeClaim: {claimName: .}}]' >"$work/pod.json"
  try "$work/pod.json"
}
takes "$packages"/kedge-*-kubernetes.yaml
jq 'del(.spec.securityContext.seccompProfile)' "$work/pod.json" >"$work/wrong.json"
refuses 'violates PodSecurity' try "$work/wrong.json"
jq '.spec.noSuchField = 1' "$work/pod.json" >"$work/wrong.json"
refuses 'unknown field' try "$work/wrong.json"
"$kedgectl" install kubernetes "${others[@]}" >"$work/others.yaml"
takes "$work/others.yaml"
helm template kedge "$chart" --namespace kedge --values "$work/values.yaml" >"$work/helm.yaml"
takes "$work/helm.yaml"
workers=(helm template kedge "$chart" --namespace kedge --show-only templates/workers.yaml --set workers.secret=pool)
refuses 'plain HTTP' "${workers[@]}"
"${workers[@]}" --set tlsSecret=tls,caConfigMap=ca,workers.nodeSelector.pool=scan >"$work/workers.yaml"
takes "$work/workers.yaml"

helm install --namespace kedge kedge "$chart" >/dev/null
# 0440 is octal in YAML 1.1 only.
kubectl get --namespace kedge statefulset kedge --output json |
  jq -e '.spec.replicas == 3 and (.spec.template.spec.volumes | any(.secret.defaultMode == 288))' >/dev/null
helm upgrade --namespace kedge kedge "$chart" --set replicas=5 --set tlsSecret=tls --set memory=4Gi >/dev/null
helm rollback --namespace kedge kedge 1 >/dev/null
helm uninstall --namespace kedge kedge >/dev/null
echo "ok: Kubernetes $(kubectl get --raw /version | jq -r .gitVersion) takes chart and manifests as restricted;" \
  "Helm installs, upgrades, rolls back and removes"

password=$(openssl rand -hex 16)
KEDGE_ADMIN_PASSWORD=$password start_node "$work/bin/kedge" "$work/data" "$work/node.log" --peer-listen 127.0.0.1:0
running+=("$node_pid")
admin() { KEDGE_URL=$node_url KEDGE_USERNAME=admin KEDGE_PASSWORD=$password "$kedgectl" "$@" 2>>"$work/admin.log"; }
openssl req -x509 -newkey ed25519 -noenc -subj /CN=trial -keyout /dev/null -out "$work/ca.pem" 2>/dev/null
admin install agent --cluster one --in one --image registry.example.com/kedge:1 >"$work/agent.yaml"
takes "$work/agent.yaml"
admin install agent --cluster two --in two --image registry.example.com/kedge:1 --ca "$work/ca.pem" --certificate tls \
  >"$work/agent.yaml"
takes "$work/agent.yaml"
admin admission create trial --node https://kedge-agent.kedge.svc --ca "$work/ca.pem" >"$work/webhook.yaml"
try "$work/webhook.yaml"
# API servers do not resolve *.svc in a URL, and they show the path in errors.
objects <"$work/webhook.yaml" | jq -e '.[].webhooks[].clientConfig | .service.path | contains("kwh") | not' >/dev/null ||
  die "the webhook does not call the agent as a Service, or has the key in its path"
admin admission renew trial --node https://kedge.kedge.svc:8228 --ca "$work/ca.pem" >"$work/webhook.yaml"
try "$work/webhook.yaml"
echo "ok: it takes the agent and the admission webhook"

cp "$packages"/kedge-*-compose.yaml "$work/compose.yaml"
touch "$work/admin-password" "$work/cluster-secret"
docker-compose --file "$work/compose.yaml" config --format json |
  jq -e '[.services[] | select(.read_only and .environment.KEDGE_PEER_SEEDS and .environment.KEDGE_NODE_NAME)] | length == 3' \
    >/dev/null
echo "ok: Compose $(docker-compose version --short) reads its file"

# actionlint reads an action through a workflow that uses it: the one of the manual, with the action from this folder.
mkdir -p "$work/repository/.github/workflows"
git init --quiet "$work/repository"
cp -r cli/pipelines "$work/repository/action"
{
  printf 'on: push\njobs:\n  scan:\n    runs-on: ubuntu-latest\n    steps:\n'
  sed -n '/^- uses: YOUR_ORG/,/^[^ -]/ { /^[^ -]/d; s|YOUR_ORG/[^ ]*|./action|; s/^/      /p }' docs/guides/ci.md
} >"$work/repository/.github/workflows/scan.yml"
cp cli/pipelines/publish-github.yml "$work/repository/.github/workflows"
(
  cd "$work/repository"
  actionlint
  sed -i 's/severity-cutoff:/cutoff:/' .github/workflows/scan.yml
  refuses 'input "cutoff" is not defined' actionlint
)
actionlint .github/workflows/*.yml
for file in github-actions:action.yml github-workflows:publish-github.yml gitlab-ci:{,publish-}gitlab.yml azure-pipelines:azure.yml; do
  check-jsonschema --regex-variant nonunicode --builtin-schema "vendor.${file%:*}" \
    "cli/pipelines/${file#*:}" >"$work/schema.log"
done
echo "ok: actionlint and the schemas of GitHub, GitLab and Azure take the pipelines"
