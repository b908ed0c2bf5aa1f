#!/usr/bin/env bash
# What the files in cli/pipelines run, as it stands there, with the programs of a release. Each has to end at its gate
# and leave the reports that it names. Called by packages.sh.
#
# usage: pipelines.sh FOLDER   with the packages that node/package/build.py makes
# env:   MKIMAGE               by default that of target/debug
# needs: docker-registry, skopeo, curl, jq, openssl, python3
set -euo pipefail
packages=$(cd "${1:?usage: pipelines.sh FOLDER}" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need docker-registry skopeo curl jq openssl python3
MKIMAGE=${MKIMAGE:-$(target_dir)/debug/mkimage}
[ -x "$MKIMAGE" ] || cargo build --workspace --bins --locked --quiet

make_work_folder
export XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config KEDGE_PROGRESS=plain KEDGE_FEEDS_MIRROR=$PWD/.ci/e2e/feeds
pipelines=$PWD/cli/pipelines
archive=$(echo "$packages"/kedge-*-linux-*.tar.gz)
sum=$(sha256sum "$archive" | cut -d ' ' -f 1)
wrong=$(sha256sum </dev/null | cut -d ' ' -f 1)
tar -xzf "$archive" -C "$work" --strip-components=1 --wildcards '*/bin/*'
kedgectl=$work/bin/kedgectl
sbom=$work/demo.json # of what the small feeds here know
"$kedgectl" sbom generate rootfs:.ci/e2e/root -o "kedge-json=$sbom" 2>/dev/null

# pipeline NAME STATUS SCRIPT [VARIABLE=VALUE…]: in an empty folder, without data and without installed programs.
pipeline() {
  local status=0
  mkdir "$work/$1"
  (cd "$work/$1" && env PATH=/usr/bin:/bin KEDGE_DB_DIR="$work/$1/db" "${@:4}" bash -e -o pipefail -c "$3") \
    >"$work/pipeline.log" 2>&1 || status=$?
  [ "$status" -eq "$2" ] || die "the lines of $1 ended with $status, not with $2"
}
# fetching NAME SUM_VARIABLE SCRIPT [VARIABLE=VALUE…]: one that fetches kedgectl; another file ends it before that runs.
fetching() {
  pipeline "$1-exchanged" 1 "$3" "$2=$wrong" "${@:4}"
  grep -q "did NOT match" "$work/pipeline.log" || die "$1 does not check the archive"
  pipeline "$1-unchecked" 2 "$3" "$2=" "${@:4}"
  pipeline "$1" 2 "$3" "$2=$sum" "${@:4}"
}
inputs=("KEDGE_ARCHIVE=file://$archive" "KEDGE_IMAGE=sbom:$sbom" KEDGE_FAIL_ON=critical)

gitlab=$(sed -n '/^  before_script:/,/^  artifacts:/{/^    - |$/d; s/^    [- ] //p}' "$pipelines/gitlab.yml")
fetching gitlab KEDGE_SHA256 "$gitlab" "${inputs[@]}"
jq -e '.vulnerabilities[0]' "$work/gitlab/$(sed -n 's/^ *container_scanning: //p' "$pipelines/gitlab.yml")" >/dev/null
pipeline gitlab-no-archive 64 "$gitlab"

azure=$(sed -n '/^  - bash: |/,/^    displayName:/s/^      //p' "$pipelines/azure.yml")
fetching azure KEDGE_SHA256 "$azure" "${inputs[@]}" "AGENT_TEMPDIRECTORY=$work/agent"
grep -q "<failure" "$work/azure/$(sed -n 's/.*testResultsFiles: \([^,]*\),.*/\1/p' "$pipelines/azure.yml")"

fetching github INPUT_SHA256 "$pipelines/scan.sh" "INPUT_SBOM=$sbom" INPUT_FAIL_BUILD=true INPUT_SEVERITY_CUTOFF=critical \
  "INPUT_ARCHIVE=file://$archive" "RUNNER_TEMP=$work/runner" "GITHUB_OUTPUT=$work/outputs"
jq -e '.runs[0].results[0]' "$(sed -n 's/^sarif=//p' "$work/outputs" | tail -n 1)" >/dev/null
pipeline github-no-archive 64 "$pipelines/scan.sh" "INPUT_SBOM=$sbom" "RUNNER_TEMP=$work/runner"
# action NAME STATUS LINES [VARIABLE=VALUE…]: the action with installed programs, after these lines.
action() {
  pipeline "$1" "$2" "$3; $pipelines/scan.sh" "PATH=$work/bin:/usr/bin:/bin" "RUNNER_TEMP=$work/runner" \
    "GITHUB_OUTPUT=$work/outputs" INPUT_SEVERITY_CUTOFF=High "${@:4}"
}
action no-target 2 "cp -r '$PWD/.ci/e2e/root/.' ." INPUT_FAIL_BUILD=True "GITHUB_STEP_SUMMARY=$work/summary.md"
grep -q "^## Fix plan" "$work/summary.md" || die "the action wrote no fix plan to the job summary"
action baseline 0 : "INPUT_SBOM=$sbom" "INPUT_BASELINE=$sbom" "GITHUB_STEP_SUMMARY=$work/changes.md"
grep -q "0 new, 0 fixed" "$work/changes.md" || die "the action wrote no changes to the job summary"
pipeline gitlab-baseline 0 "$gitlab" "${inputs[@]}" "KEDGE_BASELINE=$sbom"
grep -q "0 new, 0 fixed" "$work/gitlab-baseline/kedge.md"
action no-baseline 2 : "INPUT_SBOM=$sbom" INPUT_BASELINE=auto INPUT_FETCH_POMS=http://127.0.0.1:9 INPUT_RUN_BUILD_TOOLS=true
pipeline gitlab-no-baseline 2 "$gitlab" "${inputs[@]}" KEDGE_BASELINE=auto KEDGE_RUN_BUILD_TOOLS=true
action new-directory 2 : "INPUT_SBOM=$sbom" INPUT_OUTPUT_FILE=reports/kedge.sarif
action no-boolean 64 : "INPUT_SBOM=$sbom" INPUT_FAIL_BUILD=yes
action no-gate 0 : "INPUT_SBOM=$sbom" INPUT_FAIL_BUILD=FALSE INPUT_OUTPUT_FORMAT=cyclonedx-json
jq -e '.vulnerabilities[0]' "$(sed -n 's/^cyclonedx-json=//p' "$work/outputs")" >/dev/null
[ -z "$(sed -n 's/^report=//p' "$work/outputs" | sort | uniq -d)" ] || die "two scans of a job wrote one report"
accept="echo CVE-2026-990001 >.kedgeignore; echo 'ignore: [{package: {type: python}}]' >.grype.yaml"
action config-found 0 "$accept" "INPUT_SBOM=$sbom" INPUT_OUTPUT_FORMAT=cyclonedx-xml
grep -q "<bom" "$(sed -n 's/^cyclonedx-xml=//p' "$work/outputs")"
action config-named 0 "$accept" "INPUT_SBOM=$sbom" INPUT_CONFIG=$'.grype.yaml\n .kedgeignore\n'
action config-off 2 "$accept" "INPUT_SBOM=$sbom" INPUT_CONFIG=/dev/null

jenkins=$(sed -n "/^ *sh '''$/,/^ *'''$/{/'''$/!p}" "$pipelines/Jenkinsfile")
pipeline jenkins 2 "$jenkins" "PATH=$work/bin:/usr/bin:/bin" "IMAGE=sbom:$sbom"
grep -q "<failure" "$work/jenkins/$(sed -n "s/^ *junit testResults: '\([^']*\)'.*/\1/p" "$pipelines/Jenkinsfile")"
jq -e '.runs[0].results[0]' \
  "$work/jenkins/$(sed -n "s/^ *archiveArtifacts artifacts: '\([^']*\)'.*/\1/p" "$pipelines/Jenkinsfile")" >/dev/null

# An empty cache is filled on demand. A database from `db update` is updated, and a failed feed does not stop the scan.
cp -r "$KEDGE_FEEDS_MIRROR" "$work/broken"
mkdir -p "$work/broken/security.archlinux.org"
echo '[{' >"$work/broken/security.archlinux.org/all.json"
"$kedgectl" db update --db-dir "$work/cached" 2>/dev/null
declare -A scripts=([gitlab]=$gitlab [azure]=$azure [github]=$pipelines/scan.sh [jenkins]=$jenkins)
for name in "${!scripts[@]}"; do
  variables=("${inputs[@]}" "PATH=$work/bin:/usr/bin:/bin" "KEDGE_FEEDS_MIRROR=$work/broken" "IMAGE=sbom:$sbom"
    "INPUT_SBOM=$sbom" "AGENT_TEMPDIRECTORY=$work/agent" "RUNNER_TEMP=$work/runner")
  for run in first second; do
    pipeline "$name-$run" 2 "${scripts[$name]}" "${variables[@]}" "KEDGE_DB_DIR=$work/$name-db"
    ! grep -q "db update failed" "$work/pipeline.log" || die "the $run run of $name fetched every feed"
  done
  pipeline "$name-cached" 2 "${scripts[$name]}" "${variables[@]}" "KEDGE_DB_DIR=$work/cached"
  grep -q "db update failed" "$work/pipeline.log" || die "$name did not update the cached database"
done

# A bare name is the image in the local Docker daemon. Its registry, on a closed port, would fail the scan.
built=127.0.0.1:$(free_port)/team/built:1
"$MKIMAGE" "$work/built" --layer .ci/e2e/root --cmd /bin/sh >/dev/null
skopeo copy --quiet --insecure-policy "oci:$work/built" "docker-archive:$work/built.tar:$built"
exec {daemon}< <(exec .ci/packages/docker_daemon.py "$work/docker.sock" "$built" "$work/built.tar")
running+=("$!")
read -r -u "$daemon" _
docker=("DOCKER_HOST=unix://$work/docker.sock" "KEDGE_IMAGE=$built" "AGENT_TEMPDIRECTORY=$work/agent")
action github-docker 2 : "INPUT_IMAGE=$built" "${docker[@]}"
pipeline gitlab-docker 2 "$gitlab" "${inputs[@]}" "${docker[@]}"
pipeline azure-docker 2 "$azure" "${inputs[@]}" "${docker[@]}"
pipeline jenkins-docker 2 "$jenkins" "PATH=$work/bin:/usr/bin:/bin" "IMAGE=$built" "${docker[@]}"

# Tekton asks a node, with the key that its task names.
port=$(free_port)
"$MKIMAGE" "$work/image" --layer .ci/e2e/root --cmd /bin/sh --expose 22/tcp >/dev/null
benchmarks/images/registry.sh start "$port" "$work/registry"
running+=("$(cat "$work/registry/pid")")
benchmarks/images/registry.sh push "$port" "$work/image" team/app:1
password=$(head -c 18 /dev/urandom | base64)
KEDGE_ADMIN_PASSWORD=$password start_node "$work/bin/kedge" "$work/data" "$work/node.log" --peer-listen 127.0.0.1:0
running+=("$node_pid")
admin() { KEDGE_URL=$node_url KEDGE_USERNAME=admin KEDGE_PASSWORD=$password "$kedgectl" "$@" 2>>"$work/admin.log"; }
admin system wait --feeds >/dev/null
key=$(admin integration create ci --in builds | sed -n 's/.*KEDGE_API_KEY[= ]*//p')
admin --account builds registry add "127.0.0.1:$port" --secure-connection=false >/dev/null
steps=$(sed -n 's/.*command: \[\(.*\)\], args: \[\(.*\)\]}$/\1 \2/p' "$pipelines/tekton.yaml" |
  sed "s/,//g; s|\$(params.image)|127.0.0.1:$port/team/app:1|")
pipeline tekton 2 "$steps" "PATH=$work/bin:/usr/bin:/bin" "KEDGE_URL=$node_url" "KEDGE_API_KEY=$key"
grep -q CVE-2026-990001 "$work/pipeline.log" || die "the task of Tekton does not say what stops the image"

# The publishers push to the registry only if the data passes the probes.
logged() { grep -q "$1" "$work/pipeline.log" || die "the log lacks '$1'"; }
.ci/packages/probe_mirror.py "$work/public"
cp -r "$work/public" "$work/wrong"
sed -i 's/not yet assigned/unimportant/g' "$work/wrong/security-tracker.debian.org/tracker/data/json"
cp -r "$work/public" "$work/outage"
echo '[{' >"$work/outage/security.archlinux.org/all.json"
openssl genpkey -algorithm ed25519 -out "$work/feeds.pem"
declare -A signing_keys=([github]=$(cat "$work/feeds.pem") [gitlab]=$work/feeds.pem)
declare -A publishers=(
  [github]=$(sed -n '/^        run: |/,/^      - /s/^          //p' "$pipelines/publish-github.yml")
  [gitlab]=$(sed -n '/^  script:/,$s/^      //p' "$pipelines/publish-gitlab.yml")
)
publish() { # SYSTEM MIRROR STATUS
  pipeline "$1-publish-$2" "$3" "${publishers[$1]}" "KEDGE_ARCHIVE=file://$archive" "KEDGE_SHA256=$sum" \
    "KEDGE_SIGNING_KEY=${signing_keys[$1]}" "KEDGE_FEEDS_REPOSITORY=127.0.0.1:$port/Team/$1" "KEDGE_FEEDS_MIRROR=$work/$2"
}
for name in "${!publishers[@]}"; do
  publish "$name" wrong 1
  logged "rated too low"
  publish "$name" public 0
  logged "starting without a previous copy"
  publish "$name" outage 1
  logged "^Published"
done
copy=$(sed -n 's/^Value for the scan templates: //p' "$work/pipeline.log")

# Only the copy has this finding, and only the mirror has those of the other SBOM.
echo 'pyyaml==5.3.1' >"$work/requirements.txt"
with_copy() { # SYSTEM CASE STATUS COPY TARGET
  pipeline "$1-copy-$2" "$3" "${scripts[$1]}" "${inputs[@]}" "PATH=$work/bin:/usr/bin:/bin" "AGENT_TEMPDIRECTORY=$work/agent" \
    "RUNNER_TEMP=$work/runner" {INPUT_FEEDS,KEDGE_FEEDS_COPY}"=$4" {IMAGE,KEDGE_IMAGE,INPUT_PATH}"=$5"
}
for name in "${!scripts[@]}"; do
  with_copy "$name" read 2 "$copy" "$work/requirements.txt"
  with_copy "$name" absent 2 "${copy/:latest/:absent}" "$sbom"
done
other_key=$(openssl genpkey -algorithm ed25519 | openssl pkey -pubout | sed -n 2p)
with_copy github other-key 1 "${copy%#*}#$other_key" "$sbom"
logged "not trusted"
with_copy github no-key 64 "${copy%#*}" "$sbom"

# Wolfi's feed is never in the copy. Alpine needs no NVD, also without a gate.
apk_root='mkdir -p etc lib/apk/db; printf "P:zlib\nV:1.2.12-r1\nA:x86_64\n\n" >lib/apk/db/installed'
public=(INPUT_IMAGE=rootfs:. "KEDGE_FEEDS_MIRROR=$work/public" INPUT_FAIL_BUILD=false)
action wolfi 0 "$apk_root; echo ID=wolfi >etc/os-release" "${public[@]}" "INPUT_FEEDS=$copy" INPUT_ENABLE_FEEDS=wolfi
logged CVE-2022-37434
action alpine 0 "$apk_root; printf 'ID=alpine\nVERSION_ID=3.21.0\n' >etc/os-release" "${public[@]}" \
  INPUT_OUTPUT_FORMAT=json INPUT_OUTPUT_FILE=report.json
jq -e '.findings[0].severity == "critical"' "$work/alpine/report.json" >/dev/null
"$kedgectl" db status --db-dir "$work/alpine/db" >"$work/groups" 2>/dev/null
! grep -q "^cpe " "$work/groups" || die "the action fetched NVD for Alpine"

# The templates download kedgectl from the node.
sum=$(sha256sum "$kedgectl" | cut -d ' ' -f 1)
inputs=("KEDGE_URL=$node_url" "KEDGE_IMAGE=sbom:$sbom" KEDGE_FAIL_ON=critical)
fetching gitlab-node KEDGE_SHA256 "$gitlab" "${inputs[@]}"
fetching azure-node KEDGE_SHA256 "$azure" "${inputs[@]}" "AGENT_TEMPDIRECTORY=$work/agent-node"
fetching github-node INPUT_SHA256 "$pipelines/scan.sh" "INPUT_SBOM=$sbom" "INPUT_URL=$node_url" "RUNNER_TEMP=$work/runner" \
  "GITHUB_OUTPUT=$work/outputs"
pipeline jenkins-node 2 "$jenkins" "KEDGE_URL=$node_url" "IMAGE=sbom:$sbom" "WORKSPACE=$work/jenkins-node" \
  "PATH=/usr/bin:/bin:$work/jenkins-node/.kedge"

# The lines of Anchore's published pipelines, from the download to the gate.
anchore=$(
  cat <<'LINES'
curl -k -sSfL "${ANCHORECTL_URL}v2/system/anchorectl?operating_system=linux&architecture=amd64" -H "accept: */*" | tar -zx -C . anchorectl
./anchorectl system status
./anchorectl registry add "$REGISTRY" --username bot --secure-connection=false --validate=false
./anchorectl image add --wait "$IMAGE"
./anchorectl image add --wait --from registry "$IMAGE"
./anchorectl image vulnerabilities "$IMAGE"
ANCHORECTL_FORMAT=json ./anchorectl image vulnerabilities "$IMAGE" >vulnerabilities.json
ANCHORECTL_FAIL_BASED_ON_RESULTS=true ./anchorectl image check --detail "$IMAGE"
LINES
)
pipeline anchore 1 "$anchore" "ANCHORECTL_URL=$node_url/" ANCHORECTL_USERNAME=admin "ANCHORECTL_PASSWORD=$password" \
  ANCHORECTL_REGISTRY_PASSWORD=unused "REGISTRY=127.0.0.1:$port" "IMAGE=127.0.0.1:$port/team/app:1"
grep -q '^Evaluation: fail$' "$work/pipeline.log" || die "Anchore's lines did not reach the gate"
grep -q CVE-2026-990001 "$work/anchore/vulnerabilities.json"
echo "ok: the lines of GitHub, GitLab, Azure, Jenkins, Tekton and Anchore run"
