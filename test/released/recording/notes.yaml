apiVersion: v1
kind: Secret
metadata: { name: notes, namespace: notes }
stringData: { word: "sealed\n" }
---
apiVersion: v1
kind: Service
metadata: { name: notes, namespace: notes }
spec:
  selector: { app: notes }
  ports: [{ port: 80 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: notes, namespace: notes }
spec:
  rules:
    - host: notes.test
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: notes, port: { number: 80 } } } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: notes, namespace: notes }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: notes } }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: report, namespace: notes }
spec:
  schedule: "0 3 * * *"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{ name: main, image: "skein-test/files:1", command: [/files, read] }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: notes, namespace: notes }
spec:
  serviceName: notes
  selector: { matchLabels: { app: notes } }
  template:
    metadata: { labels: { app: notes } }
    spec:
      containers:
        - name: main
          image: skein-test/files:1
          volumeMounts: [{ name: data, mountPath: /data }, { name: secret, mountPath: /secret }]
      volumes: [{ name: secret, secret: { secretName: notes } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
