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
  {{- /* The right to pull the image can come from a Secret, the service account or the node. */}}
  {{- range $name := list "imagePullSecrets" "serviceAccountName" "nodeSelector" "tolerations" }}
  {{- with get $.Values $name }}
  {{ $name }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  automountServiceAccountToken: false
  securityContext:
    {{- include "weir.podSecurityContext" . | trim | nindent 4 }}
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
          // `helm install` returns before the replicas are ready, and `helm test` waits for 5 minutes.
          const WAIT_MS_MAX = 120000;
          const ATTEMPT_MS_MAX = 5000;
          const RETRY_MS = 1000;
          setTimeout(() => {
            console.log(`No replica became ready in ${WAIT_MS_MAX / 1000} s. Check the events and logs of Weir's pods.`);
            process.exit(1);
          }, WAIT_MS_MAX);
          async function check() {
            try {
              const response = await fetch(url, { signal: AbortSignal.timeout(ATTEMPT_MS_MAX) });
              console.log(response.status, await response.text());
              if (response.ok) process.exit(0);
            } catch (error) {
              console.log(String(error.cause ?? error));
            }
            setTimeout(check, RETRY_MS);
          }
          check();
      securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
