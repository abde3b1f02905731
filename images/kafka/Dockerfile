# The folder that this is built from is put together by ./build: a Java runtime, its shared libraries, busybox, the jars
# and the files of root/. Nothing is fetched here.
FROM scratch
COPY system/ /
COPY libs/ /opt/kafka/libs/
COPY root/ /
ARG KAFKA_VERSION
ENV KAFKA_VERSION=$KAFKA_VERSION \
    JAVA_HOME=/opt/java/openjdk \
    PATH=/opt/java/openjdk/bin:/opt/kafka/bin:/bin:/usr/bin
# Class data sharing, as in apache/kafka: a restarted broker must not spend its first seconds on loading classes.
RUN /opt/kafka/bin/make-class-archive && \
    chown appuser:appuser /opt/kafka/config /opt/kafka/logs /etc/kafka/secrets /var/lib/kafka/data /mnt/shared/config
LABEL io.kafka-chaos.image=$KAFKA_VERSION
EXPOSE 9092
# The user and the volumes of apache/kafka.
USER appuser
VOLUME ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"]
CMD ["/etc/kafka/docker/run"]
