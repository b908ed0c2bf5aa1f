# Azure Pipelines: findings are failed tests.
# The pipeline variable KEDGE_ENABLE_FEEDS=wolfi,chainguard enables those feeds.
parameters:
  - {name: image, type: string}
  - {name: failOn, type: string, default: high}
  - {name: url, type: string, default: ""} # URL of the node that serves kedgectl
  - {name: archive, type: string, default: ""} # without a node: URL of a release archive (.tar.gz)
  - {name: sha256, type: string, default: ""} # of the node's kedgectl or of the archive, to verify the download
  - {name: feeds, type: string, default: ""} # your published copy of the feeds, as PLACE#KEY
steps:
  - task: Cache@2
    inputs: {key: 'kedge-db | "$(Build.BuildId)"', restoreKeys: kedge-db, path: $(Pipeline.Workspace)/kedge}
  - bash: |
      set -euo pipefail
      mkdir -p "$AGENT_TEMPDIRECTORY/kedge"
      archive=$AGENT_TEMPDIRECTORY/kedge.tar.gz
      if [ -n "${KEDGE_ARCHIVE:-}" ]; then
        curl --fail --silent --show-error --location "$KEDGE_ARCHIVE" --output "$archive"
        if [ -n "${KEDGE_SHA256:-}" ]; then echo "$KEDGE_SHA256  $archive" | sha256sum -c; fi
        tar -xzf "$archive" -C "$AGENT_TEMPDIRECTORY/kedge" --strip-components=2 "$(tar -tzf "$archive" | grep '^[^/]*/bin/kedgectl$')"
      else
        : "${KEDGE_URL:?set the parameter url or archive}"
        case $(uname -m) in aarch64 | arm64) architecture=arm64 ;; *) architecture=amd64 ;; esac
        curl --fail --silent --show-error "${KEDGE_URL%/}/v2/system/anchorectl?operating_system=linux&architecture=$architecture" --output "$archive"
        tar -xzf "$archive" -C "$AGENT_TEMPDIRECTORY/kedge"
        if [ -n "${KEDGE_SHA256:-}" ]; then echo "$KEDGE_SHA256  $AGENT_TEMPDIRECTORY/kedge/kedgectl" | sha256sum -c; fi
      fi
      export PATH="$AGENT_TEMPDIRECTORY/kedge:$PATH"
      if [ -n "${INPUT_FEEDS:-}" ]; then
        case $INPUT_FEEDS in ?*'#'?*) ;; *) echo "feeds must be PLACE#KEY, as the publisher prints it" >&2; exit 64 ;; esac
        export KEDGE_FEEDS_FROM="${INPUT_FEEDS%#*}" KEDGE_FEEDS_KEYS="$AGENT_TEMPDIRECTORY/kedge/feeds.pub" KEDGE_FEEDS_FALLBACK="${KEDGE_FEEDS_FALLBACK:-true}"
        { echo "-----BEGIN PUBLIC KEY-----"; echo "${INPUT_FEEDS##*#}"; echo "-----END PUBLIC KEY-----"; } >"$KEDGE_FEEDS_KEYS"
      fi
      # A scan fetches its own data, unless the database is from `db update` or kedgectl is older than 0.11.
      case "$(kedgectl scan --help) $(kedgectl db status --progress plain 2>&1 || true)" in
        *--fetch-nvd*database_missing* | *"created by a scan"*) ;;
        *) kedgectl db update || echo "warning: db update failed; the scan reports the data that it lacks" >&2 ;;
      esac
      kedgectl scan "$KEDGE_IMAGE" --prefer-docker --fail-on "$KEDGE_FAIL_ON" -o table -o junit=kedge.xml
    displayName: kedge scan
    env:
      KEDGE_URL: ${{ parameters.url }}
      KEDGE_ARCHIVE: ${{ parameters.archive }}
      KEDGE_SHA256: ${{ parameters.sha256 }}
      INPUT_FEEDS: ${{ parameters.feeds }}
      KEDGE_IMAGE: ${{ parameters.image }}
      KEDGE_FAIL_ON: ${{ parameters.failOn }}
      KEDGE_DB_DIR: $(Pipeline.Workspace)/kedge/db
      KEDGE_LAYER_CACHE: $(Pipeline.Workspace)/kedge/layers
  - task: PublishTestResults@2
    condition: always()
    inputs: {testResultsFormat: JUnit, testResultsFiles: kedge.xml, testRunTitle: kedge}
