name: kedge scan
description: Find the vulnerabilities of an image, a directory or an SBOM. Accepts the inputs of anchore/scan-action.
branding: {icon: shield, color: blue}
inputs:
  image: {description: "Image to scan: from the local Docker daemon if it is there, else from its registry"}
  path: {description: "Directory or file to scan (default: the working directory, unless image or sbom is set)"}
  sbom: {description: "SBOM to scan"}
  fail-build: {description: "Fail when a finding reaches severity-cutoff", default: "true"}
  severity-cutoff: {description: "negligible, low, medium, high or critical", default: medium}
  output-format: {description: "sarif, json, table, cyclonedx-json, cyclonedx-xml, gitlab or junit", default: sarif}
  output-file: {description: "Report file (default: a temporary file)"}
  only-fixed: {description: "Report only vulnerabilities that have a fix", default: "false"}
  by-cve: {description: "Report CVE IDs instead of advisory IDs", default: "false"}
  vex: {description: "VEX documents, separated by spaces or commas"}
  config: {description: "Ignore files, one per line, to use instead of .kedgeignore and .grype.yaml"}
  registry-username: {description: "Username for the image's registry (default: Docker's credentials)"}
  registry-password: {description: "Password for the image's registry"}
  cache-db: {description: "Cache the vulnerability data and the analyzed layers between runs", default: "true"}
  add-cpes-if-none: {description: "Accepted for compatibility and ignored", default: "false"}
  grype-version: {description: "Accepted for compatibility and ignored"}
  allow-incomplete: {description: "Pass even if something could not be checked", default: "false"}
  baseline:
    description: Fail only on what this commit, image, SBOM or JSON report lacks. 'auto' is the base of a pull request
  fetch-poms:
    description: Download missing POMs from the repositories in your settings.xml (true), and also from this URL
  run-build-tools:
    description: Resolve projects without a lock file with Maven, Gradle or dotnet. This runs the project's code
    default: "false"
  job-summary: {description: "Write the fix plan, and the changes since the baseline, to the job summary", default: "true"}
  feeds:
    description: Your published copy of the feeds, as PLACE#KEY. If it is unavailable, the scan uses the public sources
  enable-feeds: {description: "Feeds to enable whose license you accept, such as wolfi,chainguard"}
  url:
    description: "URL of a kedge node that serves kedgectl (default: the signed release of the action's repository)"
  archive:
    description: URL of your kedge release archive (.tar.gz), if you have no node
  sha256: {description: "SHA-256 of the node's kedgectl or of the archive, to verify the download"}
outputs:
  sarif: {description: "Path of the SARIF report", value: "${{ steps.scan.outputs.sarif }}"}
  json: {description: "Path of the JSON report", value: "${{ steps.scan.outputs.json }}"}
  cyclonedx-json: {description: "Path of the CycloneDX report in JSON", value: "${{ steps.scan.outputs.cyclonedx-json }}"}
  cyclonedx-xml: {description: "Path of the CycloneDX report in XML", value: "${{ steps.scan.outputs.cyclonedx-xml }}"}
  report: {description: "Path of the report", value: "${{ steps.scan.outputs.report }}"}
runs:
  using: composite
  steps:
    - id: cache
      if: inputs.cache-db == 'true'
      uses: actions/cache/restore@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        path: |
          ${{ runner.temp }}/kedge/db
          ${{ runner.temp }}/kedge/layers
        key: kedge-db-${{ github.run_id }}
        restore-keys: kedge-db-
    - id: scan
      shell: bash
      run: '"$GITHUB_ACTION_PATH/scan.sh"'
      # As variables: text of a pull request never becomes part of a command.
      env:
        KEDGE_DB_DIR: ${{ runner.temp }}/kedge/db
        KEDGE_LAYER_CACHE: ${{ runner.temp }}/kedge/layers
        ACTION_REPOSITORY: ${{ github.action_repository }}
        INPUT_BASELINE: ${{ inputs.baseline }}
        INPUT_FETCH_POMS: ${{ inputs.fetch-poms }}
        INPUT_RUN_BUILD_TOOLS: ${{ inputs.run-build-tools }}
        INPUT_IMAGE: ${{ inputs.image }}
        INPUT_PATH: ${{ inputs.path }}
        INPUT_SBOM: ${{ inputs.sbom }}
        INPUT_FAIL_BUILD: ${{ inputs.fail-build }}
        INPUT_SEVERITY_CUTOFF: ${{ inputs.severity-cutoff }}
        INPUT_OUTPUT_FORMAT: ${{ inputs.output-format }}
        INPUT_OUTPUT_FILE: ${{ inputs.output-file }}
        INPUT_ONLY_FIXED: ${{ inputs.only-fixed }}
        INPUT_BY_CVE: ${{ inputs.by-cve }}
        INPUT_VEX: ${{ inputs.vex }}
        INPUT_CONFIG: ${{ inputs.config }}
        INPUT_REGISTRY_USERNAME: ${{ inputs.registry-username }}
        INPUT_REGISTRY_PASSWORD: ${{ inputs.registry-password }}
        INPUT_ALLOW_INCOMPLETE: ${{ inputs.allow-incomplete }}
        INPUT_JOB_SUMMARY: ${{ inputs.job-summary }}
        INPUT_FEEDS: ${{ inputs.feeds }}
        INPUT_ENABLE_FEEDS: ${{ inputs.enable-feeds }}
        INPUT_URL: ${{ inputs.url }}
        INPUT_ARCHIVE: ${{ inputs.archive }}
        INPUT_SHA256: ${{ inputs.sha256 }}
    # A separate step, because actions/cache saves nothing when the gate fails the job.
    - if: always() && inputs.cache-db == 'true' && steps.scan.outputs.report != '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        path: |
          ${{ runner.temp }}/kedge/db
          ${{ runner.temp }}/kedge/layers
        key: kedge-db-${{ github.run_id }}
