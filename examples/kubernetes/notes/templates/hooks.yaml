apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-migrate
  annotations:
    helm.sh/hook: post-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: migrate
          {{- include "notes.psql" . | nindent 10 }}
          command:
            - psql
            - -c
            - |
              CREATE TABLE IF NOT EXISTS notes (id serial PRIMARY KEY, text text NOT NULL);
              INSERT INTO notes (text) VALUES ('migrated to revision {{ .Release.Revision }}');
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  annotations:
    helm.sh/hook: test
spec:
  restartPolicy: Never
  containers:
    - name: test
      image: {{ .Values.images.web }}
      command: [wget, -qO-, "http://{{ .Release.Name }}-web"]
