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
          command: [/files, serve]
          volumeMounts: [{ name: pages, mountPath: /pages }]
      volumes: [{ name: pages, configMap: { name: pages } }]
---
apiVersion: v1
kind: Service
metadata: { name: wiki }
spec:
  selector: { app: wiki }
  ports: [{ port: 80 }]
---
# Each password is "secret".
apiVersion: v1
kind: Secret
metadata: { name: users }
stringData:
  auth: |
    ann:$2y$08$q.dj7tOrK0.Kl2AsMxExwO.pHTFPIRZThJNUzhUgrPb4H.5tLT/3q
    bob:$2y$08$q.dj7tOrK0.Kl2AsMxExwO.pHTFPIRZThJNUzhUgrPb4H.5tLT/3q
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: wiki
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  rules:
    - host: wiki.test
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: wiki, port: { number: 80 } } } }
