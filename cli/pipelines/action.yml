name: kedge scan
description: Find the vulnerabilities of an image, a folder or an SBOM. Takes the inputs of anchore/scan-action.
branding: {icon: shield, color: blue}
inputs:
  image: {description: "Image to scan: from the local Docker daemon if it is there, else from its registry"}
  path: {description: "Folder or file to scan; without image and sbom the working directory"}
  sbom: {description: "SBOM to scan"}
  fail-build: {description: "Fail when a finding reaches severity-cutoff", default: "true"}
  severity-cutoff: {description: "negligible, low, medium, high or critical", default: medium}
  output-format: {description: "sarif, json, table, cyclonedx-json, cyclonedx-xml, gitlab or junit", default: sarif}
  output-file: {description: "File of the report; a temporary one when absent"}
  only-fixed: {description: "Report only what an update fixes", default: "false"}
  by-cve: {description: "Report CVE ids in place of the advisories' own", default: "false"}
  vex: {description: "VEX documents, separated by blanks or commas"}
  config: {description: "Files of accepted vulnerabilities, one a line, in place of .kedgeignore and .grype.yaml"}
  registry-username: {description: "Login at the registry of the image; else that of docker"}
  registry-password: {description: "Its password"}
  cache-db: {description: "Keep the vulnerability data between runs", default: "true"}
  add-cpes-if-none: {description: "Taken and not needed", default: "false"}
  grype-version: {description: "Taken and not needed"}
  allow-incomplete: {description: "Pass although something could not be checked", default: "false"}
  archive:
    description: URL of your kedge release archive (.tar.gz). Required unless kedgectl is installed
  sha256: {description: "Its SHA-256. Give it to be sure that nobody exchanged the file"}
outputs:
  sarif: {description: "Path of the SARIF report", value: "${{ steps.scan.outputs.sarif }}"}
  json: {description: "Path of the JSON report", value: "${{ steps.scan.outputs.json }}"}
  cyclonedx-json: {description: "Path of the CycloneDX report in JSON", value: "${{ steps.scan.outputs.cyclonedx-json }}"}
  cyclonedx-xml: {description: "Path of the CycloneDX report in XML", value: "${{ steps.scan.outputs.cyclonedx-xml }}"}
  report: {description: "Path of the report", value: "${{ steps.scan.outputs.report }}"}
runs:
  using: composite
  steps:
    - if: inputs.cache-db == 'true'
      uses: actions/cache@v4
      with:
        path: ${{ runner.temp }}/kedge/db
        key: kedge-db-${{ github.run_id }}
        restore-keys: kedge-db-
    - id: scan
      shell: bash
      run: '"$GITHUB_ACTION_PATH/scan.sh"'
      # As variables: text of a pull request never becomes part of a command.
      env:
        KEDGE_DB_DIR: ${{ runner.temp }}/kedge/db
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
        INPUT_ARCHIVE: ${{ inputs.archive }}
        INPUT_SHA256: ${{ inputs.sha256 }}
