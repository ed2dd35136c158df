apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: nginx
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsUser: 1000
    seccompProfile: {type: RuntimeDefault}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data}
  containers:
    - name: client
      image: tools:1
      imagePullPolicy: Never
      command: [sleep, "86400"]
      resources:
        limits: {memory: 64Mi, cpu: 500m}
        requests: {cpu: 10m}
      volumeMounts: [{name: data, mountPath: /data}]
