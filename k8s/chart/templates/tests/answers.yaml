apiVersion: v1
kind: Pod
metadata:
  name: {{ include "weir.fullname" . }}-answers
  labels: {{ include "weir.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: ask
      image: {{ include "weir.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      # This readiness check skips certificate verification, because any CA may have issued the certificate.
      env: [{ name: NODE_TLS_REJECT_UNAUTHORIZED, value: "0" }]
      command: [node, -e]
      args:
        - |
          const url = '{{ include "weir.scheme" . | lower }}://{{ include "weir.fullname" . }}.{{ .Release.Namespace }}.svc:8080/ready';
          fetch(url).then(async (answer) => {
            console.log(answer.status, await answer.text());
            process.exit(answer.ok ? 0 : 1);
          });
      securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
