# Scans an image and shows its findings in the merge request.
#
#   include:
#     - {project: YOUR_GROUP/kedge, ref: COMMIT, file: cli/pipelines/gitlab.yml}
#   kedge:
#     variables: {KEDGE_URL: URL_OF_YOUR_NODE}
#
# kedgectl comes from the node. Without a node, set KEDGE_ARCHIVE to the URL of a release archive. Or set
# KEDGE_CI_IMAGE to the kedgectl image in your registry, which needs no download.
# With KEDGE_BASELINE=auto, a merge request fails only on new findings: see docs/guides/ci.md.
# For KEDGE_IMAGE=dir:. without a lock file, set KEDGE_FETCH_POMS to true or a URL, or KEDGE_RUN_BUILD_TOOLS to true.
# KEDGE_FEEDS_COPY names your published copy of the feeds. KEDGE_ENABLE_FEEDS=wolfi,chainguard enables those feeds.
kedge:
  stage: test
  image: $KEDGE_CI_IMAGE
  variables:
    KEDGE_CI_IMAGE: buildpack-deps:bookworm-scm
    KEDGE_IMAGE: registry:$CI_REGISTRY_IMAGE:$CI_COMMIT_SHA
    KEDGE_FAIL_ON: high
    KEDGE_DB_DIR: $CI_PROJECT_DIR/.kedge/db
    KEDGE_LAYER_CACHE: $CI_PROJECT_DIR/.kedge/layers
    KEDGE_REGISTRY_AUTH_HOST: $CI_REGISTRY
    KEDGE_REGISTRY_AUTH_USERNAME: $CI_REGISTRY_USER
    KEDGE_REGISTRY_AUTH_PASSWORD: $CI_REGISTRY_PASSWORD
  id_tokens:
    KEDGE_ID_TOKEN: {aud: $KEDGE_URL} # logs in to a node that has a trust rule
  cache:
    key: kedge-db
    paths: [.kedge/db, .kedge/layers]
    when: always # also when the gate fails
  before_script:
    - test -z "$CS_IMAGE" || echo "CS_IMAGE is ignored; set KEDGE_IMAGE" >&2
    - mkdir -p .kedge && echo '*' >.kedge/.gitignore
    - |
      if [ -n "$KEDGE_ARCHIVE" ]; then
        curl --fail --silent --show-error --location "$KEDGE_ARCHIVE" --output .kedge/kedge.tar.gz
        if [ -n "$KEDGE_SHA256" ]; then echo "$KEDGE_SHA256  .kedge/kedge.tar.gz" | sha256sum -c; fi
        tar -xzf .kedge/kedge.tar.gz -C .kedge --strip-components=2 "$(tar -tzf .kedge/kedge.tar.gz | grep '^[^/]*/bin/kedgectl$')"
        export PATH="$PWD/.kedge:$PATH"
      elif [ -n "$KEDGE_SHA256" ] || ! command -v kedgectl >/dev/null; then
        test -n "$KEDGE_URL" || { echo "set KEDGE_URL to the URL of your node, KEDGE_ARCHIVE or KEDGE_CI_IMAGE" >&2; exit 64; }
        case $(uname -m) in aarch64 | arm64) architecture=arm64 ;; *) architecture=amd64 ;; esac
        curl --fail --silent --show-error "${KEDGE_URL%/}/v2/system/anchorectl?operating_system=linux&architecture=$architecture" --output .kedge/kedge.tar.gz
        tar -xzf .kedge/kedge.tar.gz -C .kedge
        if [ -n "$KEDGE_SHA256" ]; then echo "$KEDGE_SHA256  .kedge/kedgectl" | sha256sum -c; fi
        export PATH="$PWD/.kedge:$PATH"
      fi
  script:
    - |
      if [ -n "${KEDGE_FEEDS_COPY:-}" ]; then
        case $KEDGE_FEEDS_COPY in ?*'#'?*) ;; *) echo "KEDGE_FEEDS_COPY must be PLACE#KEY, as the publisher prints it" >&2; exit 64 ;; esac
        export KEDGE_FEEDS_FROM="${KEDGE_FEEDS_COPY%#*}" KEDGE_FEEDS_KEYS="$PWD/.kedge/feeds.pub" KEDGE_FEEDS_FALLBACK="${KEDGE_FEEDS_FALLBACK:-true}"
        { echo "-----BEGIN PUBLIC KEY-----"; echo "${KEDGE_FEEDS_COPY##*#}"; echo "-----END PUBLIC KEY-----"; } >"$KEDGE_FEEDS_KEYS"
      fi
    - |
      # A scan fetches its own data, unless the database is from `db update` or kedgectl is older than 0.11.
      case "$(kedgectl scan --help) $(kedgectl db status --progress plain 2>&1 || true)" in
        *--fetch-nvd*database_missing* | *"created by a scan"*) ;;
        *) kedgectl db update || echo "warning: db update failed; the scan reports the data that it lacks" >&2 ;;
      esac
    - |
      case "$(kedgectl scan --help)" in *--baseline*) format=grouped ;; *) format=table ;; esac
      set -- ${KEDGE_BASELINE:+"--baseline=$KEDGE_BASELINE"}
      case ${KEDGE_FETCH_POMS:-false} in false) ;; true) set -- "$@" --fetch-poms ;; *) set -- "$@" "--fetch-poms=$KEDGE_FETCH_POMS" ;; esac
      if [ "${KEDGE_RUN_BUILD_TOOLS:-}" = true ]; then set -- "$@" --run-build-tools; fi
      kedgectl scan "$KEDGE_IMAGE" --prefer-docker --fail-on "$KEDGE_FAIL_ON" "$@" \
        -o "$format" -o markdown=kedge.md -o gitlab=gl-container-scanning-report.json
  artifacts:
    when: always
    expose_as: kedge summary
    paths: [kedge.md]
    reports:
      container_scanning: gl-container-scanning-report.json
