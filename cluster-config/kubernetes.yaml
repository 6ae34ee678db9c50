# Three nodes on Kubernetes, on three machines. Build the image (see Dockerfile), push it to your registry, and name it
# below. The pods meet the Pod Security Standard "restricted".
#
#   quorate certs init
#   quorate certs https quorate quorate.default.svc quorate.default.svc.cluster.local 127.0.0.1
#   kubectl create secret generic quorate-https --from-file=certs/ca.crt,certs/https.crt,certs/https.key
#   kubectl create secret generic quorate --from-literal=secret="$(openssl rand -hex 32)" --from-literal=ops="$(openssl rand -hex 32)"
#   kubectl apply -f cluster-config/kubernetes.yaml
#   kubectl exec quorate-0 -- quorate status
#
# After you change and apply this file, `cluster-config/kubernetes-rollout.sh` replaces the pods.

apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
spec:
  # Names for the nodes among themselves. They need each other before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: links, port: 7101, protocol: TCP }
    - { name: gossip, port: 7101, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  # For clients: any ready node.
  selector: { app: quorate }
  ports:
    - { name: https, port: 443, targetPort: https }
    # Only older pods without HTTPS have a port of this name. They serve their clients until the rollout replaces them.
    - { name: http, port: 80, targetPort: http }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: { app: quorate }
  ingress:
    # Everybody may use the API: access tokens (docs/operate/security.md) say who may do what. `from` limits it
    # further.
    - ports: [{ port: 8080 }]
    - from: [{ podSelector: { matchLabels: { app: quorate } } }]
      ports: [{ port: links, protocol: TCP }, { port: gossip, protocol: UDP }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1 # two of three are a quorum
  selector:
    matchLabels: { app: quorate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-peers
  replicas: 3
  # All at once: a node becomes ready only together with others, in a new cluster and after all pods were lost.
  podManagementPolicy: Parallel
  # Not RollingUpdate: with Parallel, it stops a pod although another one is down, and ignores the disruption budget.
  # kubernetes-rollout.sh evicts the pods instead.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null # removes it from a StatefulSet that has it
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels: { app: quorate }
    spec:
      # SIGTERM: the node goes on serving for 5 s (`http.drain_delay`), until no Service sends it new requests, so no
      # preStop hook is needed. Then requests in flight (30 s at most), then handing over (30 s at most).
      terminationGracePeriodSeconds: 70
      # Two nodes on one machine would fail together, and with them the quorum. Remove this to try it on one machine.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: quorate }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: quorate }
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: quorate
          image: quorate:0.2.0
          args:
            - node
            - --name=$(POD_NAME)
            - --advertise=$(POD_NAME).quorate-peers:7101
            - --seeds=quorate-0.quorate-peers:7101,quorate-1.quorate-peers:7101,quorate-2.quorate-peers:7101
            - --secret-file=/etc/quorate/secret
            # The operator's token. `quorate tokens create` makes those of your programs (docs/operate/security.md).
            - --set=http.tokens=ops:admin:/etc/quorate/ops
            - --set=http.tls.certificate_file=/etc/quorate-https/https.crt
            - --set=http.tls.key_file=/etc/quorate-https/https.key
            # Certificates for links (docs/operate/security.md): `quorate certs node quorate-0` and so on, in a third Secret.
            # - --set=transport.tls.ca_file=/etc/quorate-certs/ca.crt
            # - --set=transport.tls.certificate_file=/etc/quorate-certs/$(POD_NAME).crt
            # - --set=transport.tls.key_file=/etc/quorate-certs/$(POD_NAME).key
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # For commands in the container.
            - name: QUORATE_TOKEN
              valueFrom: { secretKeyRef: { name: quorate, key: ops, optional: true } }
            - { name: QUORATE_URL, value: "https://127.0.0.1:8080" }
            - { name: QUORATE_CA_FILE, value: /etc/quorate-https/ca.crt }
            - { name: QUORATE__TELEMETRY__FORMAT, value: json }
          ports:
            - { name: https, containerPort: 8080 }
            - { name: links, containerPort: 7101, protocol: TCP }
            - { name: gossip, containerPort: 7101, protocol: UDP }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # No limit on CPU: a node that is throttled misses heartbeats, and its shards move away.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 2Gi }
          # Startup waits for the peers; liveness never looks at them, so that an outage of one
          # node does not restart the others.
          startupProbe: { httpGet: { path: /startupz, port: https, scheme: HTTPS }, periodSeconds: 2, failureThreshold: 150 }
          readinessProbe: { httpGet: { path: "/readyz?serving=true", port: https, scheme: HTTPS }, periodSeconds: 2 }
          livenessProbe: { httpGet: { path: /livez, port: https, scheme: HTTPS }, periodSeconds: 10, timeoutSeconds: 5 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/quorate, readOnly: true }
            - { name: https, mountPath: /etc/quorate-https, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: quorate, defaultMode: 0440 }
        - name: https
          secret: { secretName: quorate-https, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
