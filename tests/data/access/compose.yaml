services:
  producer:
    image: chaos-java-client:4.3.0
    init: true
    entrypoint: [java, "-XX:TieredStopAtLevel=1", -Dsun.net.inetaddr.ttl=1, -Dsun.net.inetaddr.negative.ttl=1, -cp, "/opt/kafka/libs/*"]
    command: [org.apache.kafka.tools.VerifiableProducer, "--bootstrap-server=${KAFKA_BOOTSTRAP_SERVERS}", --topic=b, --throughput=10]
