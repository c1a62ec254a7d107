# The volume of each watch. Its class should encrypt: the traces say who wrote to whom, about which case.
- {op: add, path: /spec/volumeClaimTemplates/0/spec/storageClassName, value: fast}
