apiVersion: v1
kind: ConfigMap
metadata: { name: pages }
data: { start: "welcome\n" }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: wiki }
spec:
  selector: { matchLabels: { app: wiki } }
  template:
    metadata: { labels: { app: wiki } }
    spec:
      containers:
        - name: main
          image: skein-test/files:1
          volumeMounts: [{ name: pages, mountPath: /pages }]
      volumes: [{ name: pages, configMap: { name: pages } }]
