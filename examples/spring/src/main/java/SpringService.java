import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.Environment;
import org.springframework.core.io.ByteArrayResource;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** The Spring Kafka program of the settings experiments. Its arguments are its role, its name and the bootstrap servers. */
@EnableAutoConfiguration
public final class SpringService {
    private static final String YAML = """
spring.main.banner-mode: "off"
# settings: application.yml
""";

    private final KafkaTemplate<String, String> kafka;
    private final String role;
    private final String name;

    SpringService(KafkaTemplate<String, String> kafka, Environment environment) {
        this.kafka = kafka;
        role = environment.getRequiredProperty("role");
        name = environment.getRequiredProperty("spring.kafka.consumer.group-id");
    }

    public static void main(String[] arguments) {
        var application = new SpringApplication(SpringService.class);
        application.addInitializers(SpringService::loadYaml);
        var context = application.run(
            "--role=" + arguments[0],
            "--reads=" + !arguments[0].equals("producer"),
            "--spring.kafka.consumer.group-id=" + arguments[1],
            "--spring.kafka.bootstrap-servers=" + arguments[2]);
        context.getBean(SpringService.class).produce();
    }

    private static void loadYaml(ConfigurableApplicationContext context) {
        try {
            var file = new ByteArrayResource(YAML.getBytes(StandardCharsets.UTF_8));
            new YamlPropertySourceLoader().load("application.yml", file).forEach(context.getEnvironment().getPropertySources()::addLast);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private void produce() {
        if (!role.equals("producer")) {
            return;
        }
        var counter = new AtomicLong();
        var timer = Executors.newSingleThreadScheduledExecutor();
        Runtime.getRuntime().addShutdownHook(new Thread(timer::shutdown));
        timer.scheduleAtFixedRate(() -> send(ProcessHandle.current().pid() + "." + counter.getAndIncrement()), 0, 100, TimeUnit.MILLISECONDS);
    }

    @KafkaListener(topics = "orders", autoStartup = "${reads}")
    void read(ConsumerRecord<String, String> record) {
        log("read " + record.partition() + " " + record.offset());
        if (role.equals("relay")) {
            send(record.value());
        } else if (role.equals("waiting-relay")) {
            send(record.value()).join();
        }
    }

    private CompletableFuture<?> send(String value) {
        CompletableFuture<?> result;
        try {
            result = kafka.send(name, value);
        } catch (RuntimeException error) {
            result = CompletableFuture.failedFuture(error);
        }
        return result.whenComplete((sent, error) -> log(error == null ? "acknowledged " + value : "ERROR could not send " + value + ": " + error));
    }

    private static void log(String text) {
        System.out.println(System.currentTimeMillis() + " " + text);
    }
}
