#!/bin/sh
# Installs a graph in the current context of kubectl, or upgrades and restarts it. Its state stays.
# `streamweave-lab deploy kubernetes` writes this file anew each time.
#
#   sh install.sh              builds and pushes the image first, if the graph is in a bundle
#   sh install.sh --no-build   takes an image that the cluster can pull already
#
# BUILDER names the program that builds and pushes; default: docker, or else podman, or else buildah.
set -eu
unset CDPATH

# SETTINGS

here=$(dirname "$0")
pods="app.kubernetes.io/name=$name,app.kubernetes.io/component=streamweave"
kubectl="kubectl${namespace:+ -n $namespace}"

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

# Print a field of an object, or nothing if there is no such object.
field() {
    $kubectl get "$1" --ignore-not-found -o "jsonpath={$2}"
}

documents() {
    for file in "$@"; do
        echo ---
        cat "$here/$file"
    done
}

apply() {
    if [ -n "$server_side" ]; then
        set -- --server-side --force-conflicts "$@"  # `kubectl scale` takes the number of replicas for its own
    fi
    $kubectl apply "$@"
}

# --- Checks, which change nothing ---

# Print the remedy if an object, or one of its keys, is missing. The arguments are KIND/NAME and the keys.
name_what_is_missing() {
    object=$1
    shift
    present=$($kubectl get "$object" --ignore-not-found -o 'go-template=: {{range $key, $_ := .data}}{{$key}} {{end}}')
    keys='' from=''
    for key in "$@"; do
        case $present in
            *" $key "*) ;;
            *) keys="$keys $key" from="$from --from-file=$key=FILE" ;;
        esac
    done
    if [ -n "$present" ] && [ -z "$keys" ]; then
        return
    fi
    create="$kubectl create secret generic ${object#*/}" lines=''
    case $object in
        pvc/*) echo "$object is missing. Create this PersistentVolumeClaim, or name another in --mount."; return ;;
        configmap/*) create="$kubectl create configmap ${object#*/}" ;;
        "secret/$name-variables") lines="a line NAME=VALUE for each of:$keys" ;;
        "secret/$name-database") lines="the lines url=postgresql://USER@HOST/DATABASE and password=PASSWORD" ;;
    esac
    if [ -n "$lines" ]; then
        from=" --from-env-file=FILE"  # --from-file would put the file's last line break into the variable
    fi
    if [ -z "$present" ]; then
        echo "$object is missing. Create it${lines:+ from a file with $lines}"
        echo "  $create${from:- --from-file=FOLDER}"
    else
        echo "$object lacks$keys. Add that${lines:+ from a file with $lines}"
        echo "  $create$from --dry-run=client -o yaml | $kubectl patch $object --patch-file /dev/stdin"
    fi
}

check_needs() {
    token=$(field "secret/$token_secret" .metadata.name)
    missing=$(printf '%s\n' "$needs" "${token:+secret/$token token}" | while read -r need; do
        set -e  # some shells turn it off here
        [ -z "$need" ] || name_what_is_missing $need
    done)
    [ -z "$missing" ] || fail "$missing" "Nothing was changed. Run this script again afterwards."
}

check_bundle() {
    sha256="sha256sum"
    command -v sha256sum >/dev/null || sha256="shasum -a 256"
    (cd -P "$here/$bundle" && printf '%s\n' "$checksums" | $sha256 --quiet -c - >&2) || fail \
        "The bundle has changed or moved since these files were written. Nothing was changed." \
        "Run \`streamweave-lab deploy kubernetes\` again, or add --no-build if $image is pushed already."
}

# Nodes keep the image that they have pulled for a tag. The ConfigMap of each image remembers which code that was.
check_tag() {
    earlier=$(field "configmap/$config_map" '.metadata.annotations.streamweave-lab/code')
    [ "${earlier:-$code}" = "$code" ] || fail \
        "$image was installed with other code, which the nodes would keep running. Nothing was changed." \
        "Run \`streamweave-lab deploy kubernetes\` with a new tag, or without a tag to get one made from the code."
}

check_manifests() {
    documents $files >/dev/null  # in a pipe, a missing file would not end the script
    other=job
    [ "$kind" != job ] || other=statefulset
    found=$(field "$other/$name" .metadata.name)
    [ -z "$found" ] || fail \
        "$other/$name exists, and a $kind would run beside it without its checkpoints. Nothing was changed." \
        "Choose with --job or --no-job of \`deploy\`, or begin anew after: $kubectl delete $other/$name"
    policy=$(field "statefulset/$name" .spec.podManagementPolicy)
    # A Job, and the policy of a StatefulSet, cannot be changed. They are replaced below.
    documents $(echo "$files" | sed 's/job.yaml//') |
        sed "s/^  podManagementPolicy: Parallel/  podManagementPolicy: ${policy:-Parallel}/" |
        apply --dry-run=server -f - >/dev/null || fail \
        "Kubernetes refuses the manifests. Nothing was changed." \
        "If it forbids an update of the StatefulSet, give \`deploy\` the earlier --volume, --storage-class and --cluster."
}

# --- Changes ---

build_and_push() {
    otherwise="Or build and push $image elsewhere, and run this script with --no-build."
    builder=${BUILDER:-$(command -v docker || command -v podman || command -v buildah)} ||
        fail "Install docker, podman or buildah." "$otherwise"
    "$builder" build -t "$image" "$(cd -P "$here/$bundle" && pwd)" ||
        fail "The image was not built. Correct the error above." "$otherwise"
    "$builder" push "$image" || fail "The image was not pushed. Check its name, and your login." "$otherwise"
}

create_token() {
    od -An -N24 -tx1 /dev/urandom | tr -d ' \n' |
        $kubectl create secret generic "$token_secret" --from-file=token=/dev/stdin
}

# Apply the manifests, and restart those of the given objects whose pods that leaves as they are.
apply_and_restart() {
    before=$(for object in "$@"; do template_checksum "$object"; done)
    documents $files | apply -f -
    for object in "$@"; do
        case $before in
            *"$(template_checksum "$object")"*) $kubectl rollout restart "$object" ;;
        esac
    done
}

template_checksum() {
    echo "$1 $(field "$1" .spec.template | cksum)."
}

# Print a checksum of all that scheduler and workers read only at their start.
workers_checksum() {
    {
        cat "$here/scheduler-deployment.yaml" "$here/worker-deployment.yaml"
        field "deployment/$name-worker" .spec.template
        for object in "secret/$name-variables" "secret/$name-tls" "secret/$name-database" $mounted; do
            field "$object" .metadata.resourceVersion
        done
    } | cksum
}

install_stateful_set() {
    if [ "$policy" = OrderedReady ]; then
        echo "Replacing the StatefulSet of an earlier release. Its pods and its volume stay."
        $kubectl delete "statefulset/$name" --cascade=orphan
    fi
    apply_and_restart "statefulset/$name" "$@"
}

install_cluster() {
    installed=$(field "deployment/$name-worker" '.metadata.annotations.streamweave-lab/started-with')
    if [ "$installed" = "$(workers_checksum)" ]; then
        install_stateful_set
        return
    fi
    if [ -n "$policy" ]; then
        echo "Ending the run first, because it needs its workers for that."
        $kubectl scale "statefulset/$name" --replicas=0
        $kubectl delete pods -l "$pods" --wait=false --ignore-not-found  # OrderedReady would keep unready pods
        wait_until has_no_pods
    fi
    install_stateful_set "deployment/$name-scheduler" "deployment/$name-worker"
    $kubectl annotate --overwrite "deployment/$name-worker" "streamweave-lab/started-with=$(workers_checksum)"
}

install_job() {
    # Its pod must be gone before the next one uses the checkpoints.
    $kubectl delete "job/$name" --ignore-not-found --cascade=foreground
    apply_and_restart
}

# --- Waiting ---

give_up() {
    $kubectl get pods -l "app.kubernetes.io/name=$name" >&2 || true
    $kubectl logs -l "$pods" --tail=20 >&2 || true
    fail "$1" "This says more: $kubectl describe pods -l $pods" "Then install a correction, or the earlier version."
}

wait_until() {
    deadline=$(($(date +%s) + seconds))
    until "$1"; do
        [ "$(date +%s)" -lt "$deadline" ] || give_up "$name is not ready after $seconds s. Kubernetes keeps trying."
        sleep 2
    done
}

has_no_pods() {
    found=$($kubectl get pods -l "$pods" -o name) && [ -z "$found" ]
}

# `kubectl rollout status` would wait on for a pod that cannot start.
is_rolled_out() {
    fields='{.metadata.generation} {.status.observedGeneration} {.spec.replicas} {.status.updateRevision}'
    set -- $($kubectl get "statefulset/$name" -o "jsonpath=$fields")
    generation=${1-} observed=${2-} replicas=${3-} revision=${4-}
    [ -n "$revision" ] && [ "$observed" = "$generation" ] || return 1
    # Each new pod gets a line. It begins with "ready=" unless the pod is being deleted.
    line='{.metadata.deletionTimestamp}ready={.status.conditions[?(@.type=="Ready")].status}'
    line=$line' exit={.status.containerStatuses[0].lastState.terminated.exitCode}{"\n"}'
    states=$($kubectl get pods -l "$pods,controller-revision-hash=$revision" -o "jsonpath={range .items[*]}$line{end}")
    case $(echo "$states" | sed -n 's/^ready=False exit=//p' | tail -n 1) in
        0) [ -z "$ends" ] || give_up "The run has ended, and a StatefulSet starts it again. Give \`deploy\` --job." ;;
        2 | 78) give_up "$name cannot start with this code and configuration." ;;
    esac
    [ "$(echo "$states" | grep -c '^ready=True')" = "$replicas" ]
}

job_has_started() {
    case $($kubectl get "job/$name" -o 'jsonpath={.status.ready} {.status.conditions[?(@.status=="True")].type}') in
        *Failed*) give_up "The Job $name has failed." ;;
        *Complete*)
            echo "The Job $name has finished. Its log: $kubectl logs job/$name"
            echo "Its checkpoints and files are in pvc/$name-checkpoints, and the next Job continues from there."
            echo "To begin anew, first: $kubectl delete job/$name pvc/$name-checkpoints"
            exit 0
            ;;
        1*) ;;
        *) return 1 ;;
    esac
}

# --- The steps ---

case $* in
    "") ;;
    --no-build) bundle='' ;;
    *) fail "usage: sh $0 [--no-build]" ;;
esac
command -v kubectl >/dev/null || fail "Install kubectl, and choose the context of your cluster."

[ -z "$bundle" ] || check_bundle
check_needs
[ -z "$code" ] || check_tag
check_manifests

[ -z "$bundle" ] || build_and_push
[ -n "$token" ] || create_token
if [ "$kind" = job ]; then
    install_job
elif [ -n "$has_workers" ]; then
    install_cluster
else
    install_stateful_set
fi
[ -z "$code" ] || $kubectl annotate --overwrite "configmap/$config_map" "streamweave-lab/code=$code"

echo "Waiting up to $seconds s for $name."
if [ "$kind" = job ]; then
    wait_until job_has_started
else
    wait_until is_rolled_out
fi
token_file=${HOME:-.}/.$name.token
cat <<END
$name runs $image. To reach it:
  (umask 077; $kubectl get secret $token_secret -o 'go-template={{.data.token | base64decode}}' > "$token_file")
  $kubectl port-forward service/$name $port
and in a notebook:
  sw.attach("http://127.0.0.1:$port", token_file="$token_file")
END
