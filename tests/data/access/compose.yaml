services:
  producer:
    image: chaos-java-client:4.3.0
    init: true
    # Retries, for the same reason as in names.toml.
    entrypoint:
      - sh
      - -c
      - >-
        echo retries=1000 >/tmp/producer.properties &&
        exec java -XX:TieredStopAtLevel=1 -Dsun.net.inetaddr.ttl=1 -Dsun.net.inetaddr.negative.ttl=1 -cp '/opt/kafka/libs/*'
        org.apache.kafka.tools.VerifiableProducer --bootstrap-server=${KAFKA_BOOTSTRAP_SERVERS} --topic=b --throughput=10
        --command-config=/tmp/producer.properties
