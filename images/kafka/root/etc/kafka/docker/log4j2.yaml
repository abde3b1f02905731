# Kafka 4 and later. As in apache/kafka, some loggers write only to a file, unless /mnt/shared/config replaces this configuration.
Configuration:
  Properties:
    Property:
      - name: "logPattern"
        value: "[%d] %p %m (%c)%n"
  Appenders:
    Console:
      name: STDOUT
      target: SYSTEM_OUT
      PatternLayout:
        pattern: "${logPattern}"
    File:
      name: FILE
      fileName: /opt/kafka/logs/details.log
      PatternLayout:
        pattern: "${logPattern}"
  Loggers:
    Root:
      level: "${env:KAFKA_LOG4J_ROOT_LOGLEVEL:-INFO}"
      AppenderRef:
        - ref: STDOUT
    Logger:
      - { name: kafka.request.logger, level: WARN, additivity: false, AppenderRef: { ref: FILE } }
      - { name: org.apache.kafka.controller, level: INFO, additivity: false, AppenderRef: { ref: FILE } }
      - { name: state.change.logger, level: INFO, additivity: false, AppenderRef: { ref: FILE } }
      - { name: kafka.authorizer.logger, level: INFO, additivity: false, AppenderRef: { ref: FILE } }
