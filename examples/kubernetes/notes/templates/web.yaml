{{- $name := printf "%s-web" .Release.Name }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  render.sh: |
    trap "exit 0" TERM INT
    while :; do
      { echo "$1"; psql -Atc "SELECT text FROM notes ORDER BY id"; } > /www/next
      mv /www/next /www/notes.txt
      sleep 2 & wait
    done
  httpd.conf: |
    I:notes.txt
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
    spec:
      containers:
        - name: web
          image: {{ .Values.images.web }}
          command: [sh, -c, 'trap "exit 0" TERM; httpd -f -p 8080 -h /www -c /config/httpd.conf & wait']
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {port: http}
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts: &mounts
            - {name: page, mountPath: /www}
            - {name: config, mountPath: /config}
        - name: render
          {{- include "notes.psql" . | nindent 10 }}
          command: [sh, /config/render.sh, {{ quote .Values.title }}]
          volumeMounts: *mounts
      volumes:
        - {name: page, emptyDir: {}}
        - {name: config, configMap: {name: {{ $name }}}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {port: 80, targetPort: http}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
spec:
  rules:
    - host: {{ .Values.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $name }}
                port: {number: 80}
