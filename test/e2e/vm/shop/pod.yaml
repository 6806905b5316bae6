apiVersion: v1
kind: Secret
metadata: { name: app }
stringData: { PASSWORD: hunter2 }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: app }
spec:
  selector: { matchLabels: { app: app } }
  template:
    metadata: { labels: { app: app } }
    spec:
      # The same uid as the host's first user.
      securityContext: { runAsUser: 1000 }
      containers:
        - name: app
          image: busybox:test
          command: [sh, -c, "echo $PASSWORD >/memory/password; trap exit TERM; sleep 1d & wait"]
          envFrom: [{ secretRef: { name: app } }]
          volumeMounts: [{ name: memory, mountPath: /memory }]
      volumes: [{ name: memory, emptyDir: { medium: Memory } }]
