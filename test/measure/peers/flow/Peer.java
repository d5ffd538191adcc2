import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * An unprotected handler on Confluent's Parallel Consumer, in order per key. One process serves all turns, so that it
 * stays warm.
 *
 * <p>A line on standard input begins a turn: topic, group, threads, the call in nanoseconds and the INSERT, with
 * tabs between. The next line ends it. The process prints a line when it is ready for a turn, and ends with its input.
 */
public class Peer {
    /** Exits by itself, since a processor that is closed can leave threads behind. */
    public static void main(String[] arguments) {
        try {
            serve();
            System.exit(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    static void serve() throws IOException {
        var database = new HikariConfig();
        database.setJdbcUrl(System.getenv("PEER_URL"));
        database.setUsername(System.getenv("PEER_USER"));
        database.setPassword(System.getenv("PEER_PASSWORD"));
        database.setMaximumPoolSize(Integer.parseInt(System.getenv("PEER_CONNECTIONS")));
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (var pool = new HikariDataSource(database)) {
            System.out.println("ready");
            for (String line; (line = input.readLine()) != null; System.out.println("ready")) {
                var turn = line.split("\t");
                var processor = open(turn[1], Integer.parseInt(turn[2]));
                var call = Long.parseLong(turn[3]);
                processor.subscribe(List.of(turn[0]));
                processor.poll(polled -> handle(polled.getSingleConsumerRecord(), call, pool, turn[4]));
                input.readLine();
                processor.close();
            }
        }
    }

    static ParallelStreamProcessor<String, String> open(String group, int threads) {
        Map<String, Object> client = Map.of(
                "bootstrap.servers", System.getenv("PEER_BROKERS"), "group.id", group,
                "enable.auto.commit", "false", "auto.offset.reset", "earliest");
        return ParallelStreamProcessor.createEosStreamProcessor(ParallelConsumerOptions.<String, String>builder()
                .consumer(new KafkaConsumer<>(client, new StringDeserializer(), new StringDeserializer()))
                .ordering(ParallelConsumerOptions.ProcessingOrder.KEY)
                .maxConcurrency(threads)
                .build());
    }

    static void handle(ConsumerRecord<String, String> record, long call, DataSource pool, String insert) {
        try {
            Thread.sleep(call / 1_000_000, (int) (call % 1_000_000));
            try (var connection = pool.getConnection(); var statement = connection.prepareStatement(insert)) {
                statement.setInt(1, Integer.parseInt(new String(record.headers().lastHeader("number").value(), StandardCharsets.UTF_8)));
                statement.setString(2, record.key());
                statement.setString(3, record.value());
                statement.executeUpdate();
            }
        } catch (InterruptedException | SQLException failure) {
            throw new IllegalStateException(failure);
        }
    }
}
