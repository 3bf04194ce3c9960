#!/bin/sh
# A real Kubernetes cluster for tests: API server, scheduler, controllers, CoreDNS, and nodes with kubelet and containerd.
# Every node has its own network, process, mount and cgroup namespaces. Nothing has a route out of the cluster.
#
#   cluster.sh up | down
#   cluster.sh kubectl ARGUMENT...
#   cluster.sh inside COMMAND...     runs a program of this machine with the network and DNS of the cluster
#   cluster.sh outside COMMAND...    runs it like on a laptop, which only reaches the API server
#   cluster.sh power-off N | power-on N
#
#   KUBE_TOOLS   the directory that `scripts/fetch --hosts` has filled
#   KUBE_IMAGES  an archive of images, with pause:test for the sandboxes
#   KUBE_STATE   a directory for this cluster, which `down` removes; not below /run, /var/lib or /var/log
#   NODES        how many nodes, each in its own zone (3)
#   DNS_TTL      seconds for which CoreDNS caches names (30)
#
# It needs root, cgroups v1, containerd, runc, iproute2, iptables and openssl. Unlike in a real cluster, volumes have no size
# limit, `power-off` keeps the page cache, and kube-proxy only runs for `inside`.
set -eu
: "${KUBE_TOOLS:?}" "${KUBE_STATE:?}" "${NODES:=3}" "${DNS_TTL:=30}"
export KUBE_TOOLS KUBE_STATE NODES DNS_TTL
export PATH="$KUBE_TOOLS/kubernetes/bin:$PATH" KUBECONFIG="$KUBE_STATE/kubeconfig" KUBECACHEDIR="$KUBE_STATE/cache"
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
self=$(realpath "$0") state=$KUBE_STATE
# The control plane is $net.0.1, node N is $net.0.1N, and its pods are in $net.N.0/24.
net=198.18
group=kube-$(printf %s "$state" | cksum | cut -d ' ' -f 1)
controllers='cpu cpuacct cpuset memory devices freezer blkio pids systemd'

# within PLACE COMMAND...
within() {
    place=$1
    shift
    nsenter -t "$(cat "$state/$place.pid")" --net --mount --wd="$PWD" "$@"
}

# inside COMMAND...: it keeps the /proc of this machine, so that it can run this script too.
inside() {
    # shellcheck disable=SC2016 # for the inner shell
    nsenter -t "$(cat "$state/control.pid")" --net unshare --mount \
        sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' "$state/resolv.conf" "$@"
}

# cgroup CONTROLLER: the cluster's cgroup. It is below that of whoever ran `up`, so their limits apply.
cgroup() {
    echo "/sys/fs/cgroup/$1$(sed -n "s/^[0-9]*:\(name=\)\{0,1\}$1://p" "$state/cgroups")/$group"
}

# retry SECONDS COMMAND...
retry() {
    deadline=$(($(date +%s) + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$(date +%s)" -lt "$deadline" ] || { echo "timed out: $*; see $state/*.log" >&2 && exit 1; }
        sleep 0.5
    done
}

# boot PLACE FUNCTION [ARGUMENT]: runs a function as the first process of new namespaces, below a cgroup of its own.
boot() {
    for controller in $controllers; do
        mkdir -p "$(cgroup "$controller")/$1"
    done
    for directory in "$(cgroup cpuset)" "$(cgroup cpuset)/$1"; do
        for file in cpuset.cpus cpuset.mems; do cat "$directory/../$file" >"$directory/$file"; done
    done
    # By default, the whole cluster would weigh as much as one other process.
    echo 8192 >"$(cgroup cpu)/cpu.shares"
    rm -f "$state/$1.booted"
    setsid "$self" _enter "$@" </dev/null >>"$state/$1.log" 2>&1 &
    retry 30 test -e "$state/$1.booted"
}

_enter() {
    echo $$ >"$state/$1.pid"
    for controller in $controllers; do echo $$ >"$(cgroup "$controller")/$1/cgroup.procs"; done
    exec unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc "$self" _init "$@"
}

_init() {
    hostname "$1"
    ip link set lo up
    mount -t tmpfs tmpfs /run
    : >/run/resolv.conf
    mount --bind /run/resolv.conf /etc/resolv.conf
    : >"$state/$1.booted"
    "$2" "${3-}"
    # Reaps orphans.
    while :; do sleep 3600 & wait; done
}

# Ends the namespaces, and so all their processes and mounts.
halt() {
    [ -f "$state/$1.pid" ] || return 0
    pid=$(cat "$state/$1.pid")
    ! grep -qs "$group/$1" "/proc/$pid/cgroup" || kill -KILL "$pid"
    for controller in $controllers; do
        directory=$(cgroup "$controller")/$1
        [ ! -d "$directory" ] || retry 60 find "$directory" -depth -type d -exec rmdir {} +
    done
    rm "$state/$1.pid"
}

# connect PLACE ADDRESS
connect() {
    within control ip link delete "$1" 2>/dev/null || true
    within control ip link add "$1" type veth peer name "$1-end"
    nsenter -t "$(cat "$state/control.pid")" --net ip link set "$1-end" netns "$(cat "$state/$1.pid")"
    within control ip link set "$1" master lan up
    within "$1" sh -ec "ip link set $1-end name eth0; ip address add $2/24 dev eth0; ip link set eth0 up"
}

control_plane() {
    cd "$state"
    printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' "$net.0.1" | tee resolv.conf >/run/resolv.conf
    ip link add lan address 02:00:00:00:00:01 type bridge
    ip address add "$net.0.1/24" dev lan
    ip link set lan up
    sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.lan.send_redirects=0
    for n in $(seq "$NODES"); do ip route add "$net.$n.0/24" via "$net.0.1$n"; done
    etcd --data-dir /run/etcd --unsafe-no-fsync --log-level error >etcd.log 2>&1 &
    kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$net.0.1" --service-cluster-ip-range 198.19.0.0/24 \
        --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens --authorization-mode RBAC \
        --service-account-key-file key.pem --service-account-signing-key-file key.pem --service-account-issuer test \
        --kubelet-preferred-address-types InternalIP >apiserver.log 2>&1 &
    retry 300 kubectl get --raw /readyz
    kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file cert.pem \
        --service-account-private-key-file key.pem >controllers.log 2>&1 &
    kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
    ip route add 198.19.0.0/24 dev lan
    # The zeros keep it from changing settings of the whole machine.
    kube-proxy --kubeconfig kubeconfig --hostname-override node1 --oom-score-adj 0 --conntrack-max-per-core 0 \
        --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 >proxy.log 2>&1 &
    cat >Corefile <<END
cluster.local:53 in-addr.arpa:53 {
    kubernetes cluster.local in-addr.arpa {
        kubeconfig $KUBECONFIG test
        ttl $DNS_TTL
    }
    $([ "$DNS_TTL" = 0 ] || echo "cache $DNS_TTL")
}
# The name of a pod that is gone ends up here, as it would at a resolver outside the cluster. This one never answers.
svc:53 {
    erratic {
        drop 1
    }
}
.:53 {
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    coredns -conf Corefile >coredns.log 2>&1 &
}

node() {
    home=$state/node$1
    mkdir -p "$home/lib" "$home/log" "$home/cni"
    mount --bind "$home/lib" /var/lib
    mount --bind "$home/log" /var/log
    mount -t sysfs sysfs /sys
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controller in $controllers; do
        mkdir "/sys/fs/cgroup/$controller"
        mount -t cgroup -o "$(echo "$controller" | sed s/systemd/none,name=systemd/)" cgroup "/sys/fs/cgroup/$controller"
    done
    # The kubelet would set these for the whole machine, so it gets files that already have its values.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp -p /run)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /
    retry 30 ip route add default via "$net.0.1"
    sysctl -q net.ipv4.ip_forward=1
    cd "$home"
    cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "$net.$1.0/24"}]]}}]}
END
    cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "/run/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:test"
# Lowering the score needs CAP_SYS_RESOURCE, which a sandbox may lack.
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$KUBE_TOOLS/kubernetes/lib/cni", conf_dir = "$home/cni" }
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
clusterDNS: [$net.0.1]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
failSwapOn: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
# The images cannot be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 1Mi }
END
    containerd --config containerd.toml --log-level warn >>"$state/containerd$1.log" 2>&1 &
    retry 60 ctr version
    if [ ! -e imported ]; then
        ctr -n k8s.io images import "$KUBE_IMAGES"
        : >imported
    fi
    kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$net.0.1$1" --housekeeping-interval 60s \
        --node-labels "topology.kubernetes.io/zone=zone$1" >>"$state/kubelet$1.log" 2>&1 &
}

# Local volumes, because the kubelet applies fsGroup to them as to a cloud disk, and not to hostPath.
volumes() {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: standard, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for n in $(seq "$NODES"); do
        for i in $(seq "${VOLUMES:-30}"); do
            mkdir -p "$state/volumes/node$n-$i"
            cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: node$n-$i }
spec:
  storageClassName: standard
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  local: { path: "$state/volumes/node$n-$i" }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [node$n] }] }] } }
END
        done
    done
}

power_on() {
    boot "node$1" node "$1"
    connect "node$1" "$net.0.1$1"
}

up() {
    mkdir "$state"
    cat /proc/self/cgroup >"$state/cgroups"
    openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=test -addext "subjectAltName=IP:$net.0.1" \
        -keyout "$state/key.pem" -out "$state/cert.pem" 2>/dev/null
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >"$state/tokens"
    cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{ name: test, cluster: { server: "https://$net.0.1:6443", certificate-authority: "$state/cert.pem" } }]
users: [{ name: test, user: { token: "$token" } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
END
    boot control control_plane
    retry 30 within control ip link show lan
    boot laptop true
    connect laptop "$net.0.2"
    for n in $(seq "$NODES"); do power_on "$n"; done
    retry 300 within control kubectl get serviceaccount default
    volumes | within control kubectl create --validate=false -f - >/dev/null
    for n in $(seq "$NODES"); do retry 300 within control kubectl wait --for condition=Ready "node/node$n"; done
}

down() {
    [ -f "$state/kubeconfig" ] || return 0
    for file in "$state"/*.pid; do halt "$(basename "$file" .pid)"; done
    for controller in $controllers; do rmdir "$(cgroup "$controller")" 2>/dev/null || true; done
    rm -rf "$state"
}

command=${1-}
[ $# -eq 0 ] || shift
case $command in
    up | down | _enter | _init) "$command" "$@" ;;
    kubectl) within control kubectl "$@" ;;
    inside) inside "$@" ;;
    outside) within laptop "$@" ;;
    power-off) halt "node$1" ;;
    power-on) power_on "$1" ;;
    *) sed -n '2,/^set/s/^# \{0,1\}//p' "$self" && exit 2 ;;
esac
