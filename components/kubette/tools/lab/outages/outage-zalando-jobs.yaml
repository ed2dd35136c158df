title: A routine release takes the shop down
difficulty: medium
exam: false
styles: [kubeadm]
needs: [node01, node02]
creates: [namespace/lab, /opt/lab, /var/lib/kubette-lab-replay.sh]
task: |
  You are paged because the shop in the namespace lab is down. It failed during its daily release, which stops its pods
  for a few seconds and has always worked. This shows what the customers get:

      kubectl -n lab logs customers --tail=5

  Bring the shop back, and remove the cause. The manifests that were deployed today are in /opt/lab. The business needs
  all that they describe, and no more nodes can be had.

  The check then replays the past two hours and the release, which takes about 25 seconds.
hints:
- Why are the shop's pods pending? Describe one of them, and read its events. What has taken their place?
- >
  The manifest of the CronJob export forbids concurrent runs. Does the CronJob in the cluster do so too? Try
  `kubectl apply --dry-run=server -f /opt/lab/export.yaml`.
- >
  Move `concurrencyPolicy` and the two history limits from the pod's spec to the CronJob's spec, and apply the file.
  Then delete the Jobs that have piled up.
setup:
- fresh_namespace
# Each worker gets room for six more pods than it has.
- |
  for node in node01 node02; do
    kubectl label node $node lab.example/pool=shop
    present=$(kubectl get pods -A -o name \
      --field-selector "spec.nodeName=$node,status.phase!=Succeeded,status.phase!=Failed" | wc -l)
    limit=$((present + 6))
    ssh $node "sed -i -e '/^maxPods:/d' -e '1a maxPods: $limit' /var/lib/kubelet/config.yaml"
    ssh $node systemctl restart kubelet
    kubectl wait node $node --for="jsonpath={.status.allocatable.pods}=$limit" --timeout=60s
  done
- |
  mkdir -p /opt/lab
  cat >/opt/lab/shop.yaml <<'END'
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: shop, namespace: lab}
  spec:
    replicas: 2
    selector:
      matchLabels: {app: shop}
    template:
      metadata:
        labels: {app: shop}
      spec:
        nodeSelector: {lab.example/pool: shop}
        terminationGracePeriodSeconds: 1
        containers:
        - name: shop
          image: registry.k8s.io/e2e-test-images/agnhost:2.53
          command: [/agnhost, serve-hostname]
  END
  kubectl apply -f /opt/lab/shop.yaml
  kubectl -n lab expose deployment shop --port=8080 --target-port=9376
  url=$(service_url shop)
  customers "$url"
  within 60 has_ready shop 2
  within 30 responds "$url"

  cat >/opt/lab/export.yaml <<'END'
  # The pipeline deploys this with: kubectl apply --validate=false -f export.yaml
  apiVersion: batch/v1
  kind: CronJob
  metadata: {name: export, namespace: lab}
  spec:
    schedule: "*/15 * * * *"
    timeZone: Etc/UTC
    jobTemplate:
      spec:
        parallelism: 3
        template:
          metadata:
            labels: {app: export}
          spec:
            restartPolicy: Never
            concurrencyPolicy: Forbid
            successfulJobsHistoryLimit: 1
            failedJobsHistoryLimit: 1
            nodeSelector: {lab.example/pool: shop}
            terminationGracePeriodSeconds: 0
            containers:
            - name: export
              image: busybox:1.37
              command: [sh, -c, "echo Waiting for the partner to accept the orders; exec sleep 2147483647"]
  END
  kubectl apply --validate=false -f /opt/lab/export.yaml

  cat >/var/lib/kubette-lab-replay.sh <<'END'
  # replay CRONJOB RUNS: make that many past quarters of an hour due, one after the other.
  # The CronJob controller decides whether to start a Job. The replay ends when it refuses.
  replay() {
    local schedule now run due
    schedule=$(field "cronjob/$1" .spec.schedule)
    now=$(date +%s -d "$(field "cronjob/$1" .metadata.creationTimestamp)")
    for run in $(seq "$2" -1 1); do
      due=$((now / 900 * 900 - (run - 1) * 900))
      set_schedule "$1" "$(date -u -d @$due '+%-M %-H * * *')"
      kubectl -n lab patch cronjob "$1" --subresource=status --type=merge \
        --patch "status: {lastScheduleTime: '$(date -u -d @$((due - 60)) +%FT%TZ)'}"
      within 20 has_decided "$1" $due || return 1
      if has_refused "$1"; then break; fi
    done
    set_schedule "$1" "$schedule"
  }

  set_schedule() {
    kubectl -n lab patch cronjob "$1" --type=merge --patch "spec: {schedule: '$2'}"
  }

  # A Job is named for the minute at which it was due.
  has_decided() {
    kubectl -n lab get job "$1-$(($2 / 60))" || has_refused "$1"
  }

  has_refused() {
    kubectl -n lab get events -o name --field-selector "involvedObject.name=$1,reason=JobAlreadyActive" | grep -q .
  }

  # release: stop the shop, pause as for a migration of its database, and start it again.
  release() {
    kubectl -n lab scale deployment shop --replicas=0
    within 20 has_stopped
    sleep 5
    kubectl -n lab scale deployment shop --replicas=2
  }

  has_stopped() {
    pods=$(kubectl -n lab get pods -l app=shop -o name) && test -z "$pods"
  }
  END
  . /var/lib/kubette-lab-replay.sh
  replay export 8
  has_piled_up() {
    test "$(kubectl -n lab get pods -l app=export -o name | wc -l)" -ge 24
  }
  within 30 has_piled_up || { echo "The export's pods have not piled up."; false; }

  release
  has_no_room() {
    kubectl -n lab get pods -l app=shop -o 'jsonpath={.items[*].status.conditions[*].message}' | grep 'Too many pods'
  }
  within 30 has_no_room || { echo "The shop's new pods have found room."; false; }
  within 30 fails responds "$url" || { echo "The shop has survived its release."; false; }
check:
- run: has_ready shop 2 && responds "$(service_url shop)"
  missing: the shop does not respond from two ready pods
- run: |
    state=$(field cronjob/export '.spec.suspend} {.spec.jobTemplate.spec.parallelism') &&
      test "$state" = "false 3"
  missing: the CronJob export must still be scheduled, with three pods in each run
- run: |
    url=$(service_url shop) && has_ready shop 2 && responds "$url" || exit 1
    . /var/lib/kubette-lab-replay.sh

    # A copy of the CronJob goes through the two hours, so that the original keeps its Jobs.
    copy=replay-$RANDOM
    spec=$(field cronjob/export .spec) || exit 1
    trap 'kubectl -n lab delete cronjob $copy --cascade=foreground --timeout=30s' EXIT
    printf 'apiVersion: batch/v1\nkind: CronJob\nmetadata: {name: %s}\nspec: %s\n' $copy "$spec" |
      kubectl patch --local -f - --type=merge -o json --patch "
        spec:
          timeZone: Etc/UTC
          startingDeadlineSeconds: null
          jobTemplate: {spec: {template: {metadata: {labels: {app: $copy}}}}}" |
      kubectl -n lab create -f - || exit 1

    # The replay is faster than the clock. A Job with a short deadline would have ended before the next one is due.
    runs=8
    deadline=$(field cronjob/export .spec.jobTemplate.spec.activeDeadlineSeconds)
    if [ -n "$deadline" ] && [ "$deadline" -le 900 ]; then runs=1; fi
    replay $copy $runs || exit 1
    has_few_pods() {
      pods=$(kubectl -n lab get pods -l app=$copy -o name) && test "$(wc -w <<<"$pods")" -le 12
    }
    throughout 3 has_few_pods || exit 1

    release
    within 30 has_ready shop 2 && within 10 responds "$url"
  missing: pods still pile up within two hours, or the shop does not survive its next release
solve: |
  sed -i -e '/concurrencyPolicy:/d' -e '/JobsHistoryLimit:/d' /opt/lab/export.yaml
  sed -i '/^  schedule:/a\  concurrencyPolicy: Forbid' /opt/lab/export.yaml
  sed -i '/^  schedule:/a\  successfulJobsHistoryLimit: 1\n  failedJobsHistoryLimit: 1' /opt/lab/export.yaml
  # With Forbid alone, one run that hangs would hold up all later ones.
  sed -i '/^      parallelism:/a\      activeDeadlineSeconds: 600' /opt/lab/export.yaml
  kubectl apply -f /opt/lab/export.yaml
  kubectl -n lab delete jobs --all --cascade=foreground
  kubectl -n lab rollout status deployment shop
explanation:
  approach: >
    The shop's pods are pending, and their events say "Too many pods". The namespace is full of the pods of the CronJob
    export, whose Jobs never end. Its manifest says `concurrencyPolicy: Forbid`, but
    `kubectl -n lab describe cronjob export` says Allow. A dry run with validation names the three fields that are in
    the wrong place.
  reason: |
    The three fields belong to the CronJob's spec, and stand in the pod's. The API server drops fields that it does not
    know, so the CronJob got the default policy, Allow. Each run that hung was joined by the next. Their pods filled the
    nodes, and more waited. The shop kept running until its release gave up its two places, which the waiting pods took
    at once. With Forbid, a run is skipped while another is active, and a deadline ends a run that hangs.

    Zalando's slides of December 2018 show a CronJob with a schedule of 15 minutes, and these three fields in the pod's
    spec. They connect it with the number of pods, an API server that was killed for lack of memory, and an ingress
    proxy that got its routes from that server. The corrected CronJob has the fields in their place, and a deadline. The
    lessons include a quota for pods, and an ingress that keeps its last routes while the API server has trouble.

    A flood that fills an API server's memory is too large for a laptop. Here it exhausts the pods that a node may run
    instead, a limit that the setup has lowered from 110. The release and the partner that never responds are invented.
    The setup does not wait for two hours, but makes each past run due in turn. Today's kubectl refuses unknown fields,
    so the pipeline has validation switched off.
  mistake: >
    Deleting the Jobs brings the shop back only until they have piled up again. Correcting the CronJob alone ends no
    Job that exists. Do not trust the annotation last-applied-configuration, which still shows the dropped fields. A
    ResourceQuota would also contain the next mistake, but if it counts the shop's pods too, a flood can use up their
    share.
  manual: https://www.slideshare.net/try_except_/running-kubernetes-in-production-a-million-ways-to-crash-your-cluster-devopscon-munich-2018
