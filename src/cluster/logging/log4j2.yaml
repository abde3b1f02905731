# Kafka 4 and later: every logger writes to standard output. The environment can set levels.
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
  Loggers:
    Root:
      level: "${env:KAFKA_LOG4J_ROOT_LOGLEVEL:-INFO}"
      AppenderRef:
        - ref: STDOUT
    Logger:
      - name: kafka.request.logger
        level: WARN
