# Three combined nodes on the host network of one Kubernetes node, so that the tests need neither cluster DNS nor Services.
# The test replaces the words between @ signs.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
spec:
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector: { matchLabels: { app: kafka } }
  template:
    metadata: { labels: { app: kafka } }
    spec:
      nodeName: "@NODE@"
      hostNetwork: true
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 1
      # The data directory belongs to root.
      securityContext: { runAsUser: 0 }
      volumes:
        - { name: data, hostPath: { path: "/run/@NAMESPACE@", type: DirectoryOrCreate } }
      containers:
        - name: kafka
          image: "@REGISTRY@/kafka:test"
          resources: { requests: { cpu: 200m } }
          volumeMounts:
            - { name: data, mountPath: /data, subPathExpr: $(KAFKA_NODE_ID) }
          env:
            - { name: KAFKA_NODE_ID, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
            - { name: CLUSTER_ID, value: 4L6g3nShT-eMCtK--X86sw }
            - { name: KAFKA_PROCESS_ROLES, value: "broker,controller" }
            - { name: KAFKA_LOG_DIRS, value: /data }
            - name: KAFKA_LISTENERS
              value: &listeners "CLIENT://@IP@:1909$(KAFKA_NODE_ID),PEER://@IP@:1919$(KAFKA_NODE_ID),CONTROLLER://@IP@:1929$(KAFKA_NODE_ID)"
            - { name: KAFKA_ADVERTISED_LISTENERS, value: *listeners }
            - { name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CLIENT:SASL_PLAINTEXT,PEER:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT" }
            - { name: KAFKA_SASL_ENABLED_MECHANISMS, value: PLAIN }
            - name: KAFKA_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG
              value: &users org.apache.kafka.common.security.plain.PlainLoginModule required username=app password=pencil user_app=pencil;
            - { name: KAFKA_LISTENER_NAME_CONTROLLER_PLAIN_SASL_JAAS_CONFIG, value: *users }
            - { name: KAFKA_SASL_MECHANISM_CONTROLLER_PROTOCOL, value: PLAIN }
            - { name: KAFKA_INTER_BROKER_LISTENER_NAME, value: PEER }
            - { name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER }
            - { name: KAFKA_CONTROLLER_QUORUM_VOTERS, value: "0@@IP@:19290,1@@IP@:19291,2@@IP@:19292" }
            - { name: KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS, value: "1" }
            - { name: KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS, value: "0" }
            - { name: KAFKA_HEAP_OPTS, value: -Xmx384m }
            - { name: KAFKA_OPTS, value: -XX:TieredStopAtLevel=1 }
