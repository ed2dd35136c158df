# Deploys the operator into a random namespace, tests it, and cleans up.
set -e
kind load docker-image shop --name shop-e2e 2>>loads.txt
kubectl="kubectl --context kind-shop-e2e --namespace test-$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')"
$kubectl create namespace "${kubectl##* }"
$kubectl create configmap code --from-file=in_pod.py
$kubectl create serviceaccount operator
$kubectl create rolebinding operator --clusterrole=cluster-admin --serviceaccount="${kubectl##* }:operator"
$kubectl apply --filename=in_pod.yaml
$kubectl create configmap shop
$kubectl wait configmap/shop --for=jsonpath='{.metadata.annotations.ready}' --timeout=5m
$kubectl delete namespace "${kubectl##* }" --wait=false
