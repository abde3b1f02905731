package billing;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes one invoice for each order. */
@SpringBootApplication
public class BillingApplication {
    public record Order(String id, String customer, int amount) { }

    public record Invoice(String orderId, int cents) { }

    private final KafkaTemplate<String, Invoice> kafka;

    BillingApplication(KafkaTemplate<String, Invoice> kafka) {
        this.kafka = kafka;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(BillingApplication.class, arguments);
    }

    @KafkaListener(topics = "orders")
    void bill(Order order) {
        // Without the wait, the container would commit the order's offset while its invoice is still in the producer's buffer.
        kafka.send("invoices", order.customer(), new Invoice(order.id(), order.amount() * 100)).join();
    }
}
