# A registry for pushes from the host: `kubette addon enable registry`.
apiVersion: v1
kind: Namespace
metadata:
  name: kubette-registry
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: registry
  namespace: kubette-registry
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Service
metadata:
  name: registry
  namespace: kubette-registry
spec:
  type: LoadBalancer
  # The registry has no login. So it stays closed to other computers, also in a cluster that listens on every address.
  allocateLoadBalancerNodePorts: false
  loadBalancerSourceRanges: [127.0.0.0/8]
  selector:
    app.kubernetes.io/name: registry
  ports:
    - {name: http, port: $port, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: registry
  namespace: kubette-registry
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: registry
  template:
    metadata:
      labels:
        app.kubernetes.io/name: registry
    spec:
      automountServiceAccountToken: false
      # The registry would read REGISTRY_PORT and the Service's other variables as its own settings.
      enableServiceLinks: false
      containers:
        - name: registry
          image: $image
          env:
            - {name: REGISTRY_STORAGE_DELETE_ENABLED, value: "true"}
          ports:
            - {name: http, containerPort: 5000}
          readinessProbe:
            httpGet: {path: /, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          volumeMounts:
            - {name: images, mountPath: /var/lib/registry}
      volumes:
        - name: images
          persistentVolumeClaim:
            claimName: registry
