apiVersion: batch/v1
kind: CronJob
metadata: { name: cron }
spec:
  schedule: {{ quote .Values.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      ttlSecondsAfterFinished: 0
      template:
        spec:
          restartPolicy: Never
          containers:
            {{- include "container" .Values.cron | nindent 12 }}
