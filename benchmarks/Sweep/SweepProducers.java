// The Java half of SweepProducers.cs. Prints the time of sending and the wait of each answered record, in milliseconds,
// and then the number of all records.
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Properties;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.LongSerializer;

public class SweepProducers {
    static final long TRANSACTION_MS = 500;
    static final long PATIENCE_MS = 4000;
    static final ConcurrentLinkedQueue<long[]> trips = new ConcurrentLinkedQueue<>();
    static final AtomicLong sent = new AtomicLong();

    record Load(String delivery, int topics, int bytes, double rate, double duty, double seconds) {}

    public static void main(String[] words) throws Exception {
        Load load = new Load(words[1], Integer.parseInt(words[4]), Integer.parseInt(words[6]),
            Double.parseDouble(words[7]), Double.parseDouble(words[8]), Double.parseDouble(words[9]));
        var threads = new ArrayList<Thread>();
        for (int number = 0; number < Integer.parseInt(words[3]); number++) {
            var producer = new KafkaProducer<>(settings(words, number), new LongSerializer(), new ByteArraySerializer());
            threads.add(new Thread(() -> send(producer, load)));
        }
        long end = System.currentTimeMillis() + (long) (load.seconds * 1000) + PATIENCE_MS;
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join(Math.max(1, end - System.currentTimeMillis()));
        }
        var text = new StringBuilder();
        trips.forEach(trip -> text.append(trip[0]).append(' ').append(trip[1]).append('\n'));
        System.out.println(text.append(sent.get()));
        Runtime.getRuntime().halt(0);
    }

    static Properties settings(String[] words, int number) {
        var settings = new Properties();
        settings.put("bootstrap.servers", words[0]);
        settings.put("compression.type", words[2]);
        if (words[1].equals("transactions")) {
            settings.put("transactional.id", "sweep-" + number);
        }
        if (!words[10].equals("0")) {
            settings.put("linger.ms", words[10]);
        }
        if (!words[11].equals("0")) {
            settings.put("batch.size", words[11]);
            settings.put("buffer.memory", Math.max(32L, 2L * Integer.parseInt(words[5])) << 20);
        }
        return settings;
    }

    static void send(KafkaProducer<Long, byte[]> producer, Load load) {
        var random = ThreadLocalRandom.current();
        byte[] value = new byte[load.bytes];
        for (int index = 0; index < value.length; index++) {
            value[index] = (byte) ('A' + random.nextInt(26));
        }
        boolean isTransactional = load.delivery.equals("transactions");
        long begun = System.currentTimeMillis();
        long transactionAt = begun;
        if (isTransactional) {
            producer.initTransactions();
            producer.beginTransaction();
        }
        double count = random.nextDouble();
        try {
            for (long now = begun; now - begun < load.seconds * 1000; now = System.currentTimeMillis()) {
                double seconds = (now - begun) / 1000.0;
                if (isTransactional && now - transactionAt > TRANSACTION_MS) {
                    producer.commitTransaction();
                    producer.beginTransaction();
                    transactionAt = System.currentTimeMillis();
                } else if (count > (Math.floor(seconds) * load.duty + Math.min(seconds % 1, load.duty)) * load.rate) {
                    Thread.sleep(2);
                } else {
                    count++;
                    sendOne(producer, "sweep-" + random.nextInt(load.topics), value, load.delivery.equals("sync"));
                }
            }
            if (isTransactional) {
                producer.commitTransaction();
            }
            producer.flush();
        } catch (Exception failure) {
            trips.add(new long[] {System.currentTimeMillis(), -1});
            failure.printStackTrace();
        }
    }

    static void sendOne(KafkaProducer<Long, byte[]> producer, String topic, byte[] value, boolean waits)
        throws Exception {
        long sentMs = System.currentTimeMillis();
        ByteBuffer.wrap(value).putDouble(sentMs);
        var result = producer.send(new ProducerRecord<>(topic, sent.incrementAndGet(), value), (stored, failure) ->
            trips.add(new long[] {sentMs, failure == null ? System.currentTimeMillis() - sentMs : -1}));
        if (waits) {
            result.get();
        }
    }
}
