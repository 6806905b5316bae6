// The parts of the charts that tests deploy.

export const chartFile = "{apiVersion: v2, name: app, version: 1.0.0}";

/** Keeps its password as public charts do. */
export const keptSecret = `
{{- $old := lookup "v1" "Secret" .Release.Namespace "db" }}
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  password: {{ if $old }}{{ $old.data.password }}{{ else }}{{ randAlphaNum 24 | b64enc }}{{ end }}
`;

export const randomSecret = (name: string, annotations = "") => `
apiVersion: v1
kind: Secret
metadata: {name: ${name}, annotations: {${annotations}}}
stringData: {password: "{{ randAlpha 24 }}"}
`;

export const deployment = (container = 'image: "web:{{ .Values.version }}"', annotations = "") => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}, annotations: {${annotations}}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: main, ${container}}]}
`;

export const job = (name: string, annotations = "", container = 'image: "job:1"') => `
apiVersion: batch/v1
kind: Job
metadata: {name: "${name}", annotations: {${annotations}}}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: main, ${container}}]}}
`;

export const claim = (name: string, annotations = "") => `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ${name}, annotations: {${annotations}}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`;

export const configMap = (name: string, value = "a") => `
apiVersion: v1
kind: ConfigMap
metadata: {name: ${name}}
data: {value: '${value}'}
`;

export const hook = (events: string, policy = "before-hook-creation") =>
  `helm.sh/hook: "${events}", helm.sh/hook-delete-policy: "${policy}"`;

export const onlyOnInstall = (text: string) => `{{- if .Release.IsInstall }}${text}{{- end }}`;
