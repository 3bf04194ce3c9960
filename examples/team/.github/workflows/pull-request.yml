name: Caches

# Not `pull_request_target`: it would run a fork's scripts with a token that can write.
on: pull_request

permissions: {}

# An older run must not overwrite the comment of a newer one.
concurrency:
  group: caches-${{ github.ref }}
  cancel-in-progress: true

jobs:
  review:
    name: Review
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pull-requests: write # for the comment
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The checkout is a merge commit. Its first parent is the target branch.
          fetch-depth: 2
      - name: Install cachewright
        run: ci/install "$RUNNER_TEMP/bin" && echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
      - name: Compare with the target branch
        run: |
          # The report names what it could not compare. The last step decides whether the job fails.
          cachewright diff --base HEAD^ --format markdown >"$RUNNER_TEMP/diff.md" || test -s "$RUNNER_TEMP/diff.md"
          cat "$RUNNER_TEMP/diff.md" >>"$GITHUB_STEP_SUMMARY"
      - name: Comment
        # A fork's token cannot write. Its report is in the summary of the job.
        if: github.event.pull_request.head.repo.full_name == github.repository
        env:
          COMMENT_TOKEN: ${{ github.token }}
          PULL_REQUEST: ${{ github.event.number }}
        run: ci/comment <"$RUNNER_TEMP/diff.md"
      - name: Check
        run: cachewright check --format github
