{{- define "container" -}}
- name: main
  image: {{ .image }}
  command: {{ toJson .command }}
  resources: { requests: { cpu: {{ quote .cpus }} } }
  envFrom: [{ secretRef: { name: {{ .secret }} } }]
{{- end }}
