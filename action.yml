name: chaos
description: Run a chaos plan or the standard fault suite against Kafka, and write its summary

inputs:
  plan:
    description: A plan file or the name of a built-in plan. Without one, the suite runs.
  command:
    description: The application to test, with its arguments. Quotes group words; nothing is expanded.
  options:
    description: More options for `chaos run` or `chaos suite`, quoted in the same way
  version:
    description: The tag of the release to download. The default is the tag in `uses`.
  archive:
    description: An archive from `make dist`, to use instead of a download

runs:
  using: composite
  steps:
    - shell: bash
      run: '"$GITHUB_ACTION_PATH/scripts/action"'
      env:
        INPUT_PLAN: ${{ inputs.plan }}
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_OPTIONS: ${{ inputs.options }}
        INPUT_VERSION: ${{ inputs.version || github.action_ref }}
        INPUT_ARCHIVE: ${{ inputs.archive }}
        INPUT_REPOSITORY: ${{ github.action_repository }}
