rules:
  unpinned-uses:
    config:
      policies:
        actions/*: ref-pin # the forge's own, which also runs the job; any other action needs a commit's hash
  self-repository:
    disable: true # actionlint 1.7 does not know the form `$/`
