#!/usr/bin/env bash
# Replaces the pods of kubernetes.yaml that do not have the StatefulSet's latest template, one at a time.
#
#   kubectl apply -f cluster-config/kubernetes.yaml && cluster-config/kubernetes-rollout.sh
#
# Arguments go to kubectl, for example `--namespace shop`. TIMEOUT is the longest wait for one step, in seconds (600).
#
# It evicts pods and never deletes one, so Kubernetes applies the disruption budget: no ready pod stops while another
# one is down. You can interrupt it and run it again.
set -euo pipefail

name=quorate
timeout=${TIMEOUT:-600}
options=("$@")

kube() { kubectl ${options[@]+"${options[@]}"} "$@"; }
field() { kube get "$1" --ignore-not-found --output "jsonpath=$2"; } # OBJECT TEMPLATE
ready='{.status.conditions[?(@.type=="Ready")].status}'

fail() {
    echo "error: $1" >&2
    exit 1
}

wait_until() { # WHAT COMMAND...
    local deadline=$((SECONDS + timeout)) said=""
    until "${@:2}"; do
        [[ $said ]] || echo "waiting until $1"
        said=yes
        ((SECONDS < deadline)) || fail "not within $timeout s: $1. See \`kubectl get pods\`, and run this again."
        sleep 1
    done
}

is_observed() { (($(field "statefulset/$name" '{.status.observedGeneration}') + 0 >= generation)); }

# Prints the name and uid of one pod with another template. Pods that are down come first: they block all others.
next_pod() {
    local revision
    revision=$(field "statefulset/$name" '{.status.updateRevision}') || return
    kube get pods --selector "app=$name,controller-revision-hash,controller-revision-hash!=$revision" \
        --output "jsonpath={range .items[*]}{.metadata.name} {.metadata.uid} $ready{'\n'}{end}" |
        awk '{ print ($3 == "True"), $1, $2 }' | sort -k1,1n -k2,2r | awk 'NR == 1 { print $2, $3 }'
}

# Evicts the next pod and sets `pod` and `uid`, which are empty if none is left. Fails while Kubernetes refuses.
evict_next() {
    local next answer
    next=$(next_pod) || fail "cannot list the pods"
    read -r pod uid <<<"$next"
    [[ $pod ]] || return 0
    answer=$(kube create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" --filename - 2>&1 <<<"{
        \"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$pod\"},
        \"deleteOptions\": {\"preconditions\": {\"uid\": \"$uid\"}}}") && return 0
    # The budget is used up, or the pod was replaced meanwhile.
    [[ $answer =~ TooManyRequests|Conflict|NotFound ]] || fail "cannot evict $pod: $answer"
    return 1
}

is_replaced() {
    local now
    now=$(field "pod/$pod" "{.metadata.uid} $ready")
    [[ $now == *" True" && $now != "$uid "* ]]
}

all_are_ready() {
    local counts
    read -ra counts <<<"$(field "statefulset/$name" '{.spec.replicas} {.status.readyReplicas} {.status.updatedReplicas}')"
    [[ ${counts[1]:-} == "${counts[0]:-none}" && ${counts[2]:-} == "${counts[0]}" ]]
}

found=$(kube get "statefulset/$name" --output 'jsonpath={.metadata.namespace} {.metadata.generation} {.spec.updateStrategy.type}')
read -r namespace generation strategy <<<"$found"
[[ $strategy == OnDelete ]] || fail "the update strategy is $strategy, not OnDelete. Apply kubernetes.yaml first."
budget=$(field "poddisruptionbudget/$name" '{.spec.maxUnavailable}')
[[ $budget == 1 ]] || fail "no PodDisruptionBudget $name with maxUnavailable 1 protects the quorum. Apply kubernetes.yaml first."

wait_until "Kubernetes has seen the change" is_observed
while :; do
    wait_until "the other pods are ready, so that one can stop" evict_next
    [[ $pod ]] || break
    echo "evicted $pod"
    wait_until "$pod is ready again" is_replaced
done
wait_until "all pods are ready" all_are_ready
echo "all pods are up to date"
