apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://127.0.0.1:2379
  labels:
    component: etcd
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - name: etcd
    image: IMAGE
    imagePullPolicy: IfNotPresent
    command:
    - etcd
    - --advertise-client-urls=https://127.0.0.1:2379
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --client-cert-auth=true
    - --data-dir=/var/lib/etcd
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --listen-client-urls=https://127.0.0.1:2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-client-cert-auth=true
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --snapshot-count=10000
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    livenessProbe:
      httpGet: { host: 127.0.0.1, port: 2381, path: "/health?exclude=NOSPACE&serializable=true" }
      failureThreshold: 8
      periodSeconds: 10
      timeoutSeconds: 15
    startupProbe:
      httpGet: { host: 127.0.0.1, port: 2381, path: "/health?exclude=NOSPACE&serializable=true" }
      failureThreshold: 8640
      periodSeconds: 10
      timeoutSeconds: 15
    resources:
      requests: { cpu: 100m, memory: 100Mi }
    volumeMounts:
    - { name: etcd-data, mountPath: /var/lib/etcd }
    - { name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd }
  hostNetwork: true
  priorityClassName: system-node-critical
  volumes:
  - name: etcd-data
    hostPath: { path: /var/lib/etcd, type: DirectoryOrCreate }
  - name: etcd-certs
    hostPath: { path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate }
