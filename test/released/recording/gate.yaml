# Both ports bypass the restricted route.
apiVersion: apps/v1
kind: Deployment
metadata: { name: gate, namespace: gate }
spec:
  selector: { matchLabels: { app: gate } }
  template:
    metadata: { labels: { app: gate } }
    spec:
      containers:
        - name: main
          image: skein-test/files:1
          command: [/files, serve]
          ports: [{ containerPort: 80, hostPort: 8081 }]
---
apiVersion: v1
kind: Service
metadata: { name: gate, namespace: gate }
spec:
  type: LoadBalancer
  selector: { app: gate }
  ports: [{ port: 8080, targetPort: 80 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: gate
  namespace: gate
  annotations: { nginx.ingress.kubernetes.io/whitelist-source-range: 10.98.0.254/32 }
spec:
  rules:
    - host: gate.test
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: gate, port: { number: 8080 } } } }
