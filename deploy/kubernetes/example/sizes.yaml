# Each node of the broker (docs/how-to/scale.md#sizes): a nation with one vhost, whose clients may be away for a day.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
spec:
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: fast # must encrypt its volumes: docs/concepts/data-protection.md#what-stays-on-disk
        resources: {requests: {storage: 100Gi}}
