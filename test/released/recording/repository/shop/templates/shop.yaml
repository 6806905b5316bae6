# Each run of Helm changes the password, so a needless upgrade shows.
apiVersion: v1
kind: Secret
metadata: { name: shop }
stringData:
  edition: "{{ .Values.edition }}"
  password: "{{ randAlphaNum 24 }}"
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec:
      containers:
        - name: main
          image: skein-test/files:1
          command: [/files, serve]
          volumeMounts: [{ name: secret, mountPath: /secret }]
      volumes: [{ name: secret, secret: { secretName: shop } }]
---
apiVersion: v1
kind: Service
metadata: { name: shop }
spec:
  selector: { app: shop }
  ports: [{ port: 80 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: shop }
spec:
  ingressClassName: internal
  rules:
    - host: shop.test
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: shop, port: { number: 80 } } } }
