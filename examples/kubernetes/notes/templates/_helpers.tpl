{{/* The image and environment of a container that runs psql. */}}
{{- define "notes.psql" -}}
image: {{ .Values.images.postgres }}
env:
  - {name: PGHOST, value: {{ .Release.Name }}-db}
  - {name: PGUSER, value: postgres}
  - name: PGPASSWORD
    valueFrom:
      secretKeyRef: {name: {{ .Release.Name }}-db, key: password}
{{- end }}
