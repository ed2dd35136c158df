# What tests/e2e/tools/test_move.py moves to real servers.
apiVersion: v1
kind: Secret
metadata: {name: password}
stringData: {word: "grüne Wiese"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      volumes: [{name: pages, persistentVolumeClaim: {claimName: pages}}]
      containers:
      - name: web
        image: example.test/nginx:1
        volumeMounts: [{name: pages, mountPath: /usr/share/nginx/html/shared}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pages}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  template:
    metadata: {labels: {app: db}}
    spec:
      # Nothing repairs owners or modes, and PostgreSQL refuses a directory in which they are wrong.
      securityContext: {runAsUser: 999, runAsGroup: 999}
      containers:
      - name: db
        image: example.test/postgres:1
        env: [{name: PGDATA, value: /data/pg}]
        command: [sh, -c, "test -e $PGDATA || initdb --no-sync --data-checksums; exec postgres"]
        readinessProbe: {exec: {command: [psql, -c, select]}, periodSeconds: 5, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: notes.example.test}
spec:
  group: example.test
  names: {kind: Note, plural: notes}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: censor}
data:
  nginx.conf: |
    user nginx;
    daemon off;
    events {}
    http {
      server {
        listen 443 ssl;
        ssl_certificate /tls/tls.crt;
        ssl_certificate_key /tls/tls.key;
        location / { proxy_pass http://127.0.0.1:8080/cgi-bin/review; }
      }
    }
  review: |
    #!/bin/sh
    request=$(head -c "$CONTENT_LENGTH")
    uid=$(echo "$request" | grep -o '"uid":"[^"]*"' | head -n 1)
    case $request in *'"name":"rude"'*) allowed=false ;; *) allowed=true ;; esac
    printf 'Content-Type: application/json\r\n\r\n'
    echo '{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response":'
    echo "{$uid, \"allowed\": $allowed, \"status\": {\"message\": \"be polite\"}}}"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: censor}
spec:
  selector: {matchLabels: {app: censor}}
  template:
    metadata: {labels: {app: censor}}
    spec:
      volumes:
      - {name: code, configMap: {name: censor, defaultMode: 0755}}
      - {name: tls, secret: {secretName: censor}}
      containers:
      - name: censor
        image: example.test/nginx:1
        command: [sh, -c, "httpd -p 8080 -h /www && exec nginx -c /www/cgi-bin/nginx.conf"]
        readinessProbe: {tcpSocket: {port: 443}, periodSeconds: 2}
        volumeMounts: [{name: code, mountPath: /www/cgi-bin}, {name: tls, mountPath: /tls}]
---
apiVersion: v1
kind: Service
metadata: {name: censor}
spec: {selector: {app: censor}, ports: [{port: 443}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: viewers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: User, name: developer}, {kind: ServiceAccount, name: default, namespace: default}]
