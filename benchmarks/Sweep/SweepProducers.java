// The Java half of SweepProducers.cs. Prints the key, the time of sending and the wait of each answered record, in
// milliseconds, and then the number of all records.
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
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
    static final Set<Long> uncommitted = ConcurrentHashMap.newKeySet();
    static final AtomicLong sent = new AtomicLong();

    record Load(String delivery, int topics, int bytes, double rate, double duty, double seconds, int blockedMs) {}

    public static void main(String[] words) throws Exception {
        Load load = new Load(words[1], Integer.parseInt(words[4]), Integer.parseInt(words[6]),
            Double.parseDouble(words[7]), Double.parseDouble(words[8]), Double.parseDouble(words[9]),
            Integer.parseInt(words[12]));
        var threads = new ArrayList<Thread>();
        for (int number = 0; number < Integer.parseInt(words[3]); number++) {
            var settings = settings(words, number);
            var producer = create(settings);
            threads.add(new Thread(() -> run(producer, settings, load)));
        }
        long end = System.currentTimeMillis() + (long) (load.seconds * 1000) + PATIENCE_MS;
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join(Math.max(1, end - System.currentTimeMillis()));
            if (thread.isAlive()) {
                addFailure(end);
            }
        }
        var text = new StringBuilder();
        trips.forEach(trip -> text.append(trip[0]).append(' ').append(trip[1]).append(' ')
            .append(uncommitted.contains(trip[0]) ? -1 : trip[2]).append('\n'));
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

    static KafkaProducer<Long, byte[]> create(Properties settings) {
        return new KafkaProducer<>(settings, new LongSerializer(), new ByteArraySerializer());
    }

    static void run(KafkaProducer<Long, byte[]> producer, Properties settings, Load load) {
        for (long begun = System.currentTimeMillis(); System.currentTimeMillis() - begun < load.seconds * 1000;) {
            try {
                send(producer, load, begun);
            } catch (Exception failure) {
                System.err.println("    a producer restarts: " + failure);
                addFailure(System.currentTimeMillis());
                producer.close(Duration.ZERO);
                producer = create(settings);
            }
        }
    }

    static void addFailure(long atMs) {
        trips.add(new long[] {sent.incrementAndGet(), atMs, -1});
    }

    static void commit(KafkaProducer<Long, byte[]> producer, List<Long> keys) {
        producer.commitTransaction();
        keys.forEach(uncommitted::remove);
        keys.clear();
    }

    static void send(KafkaProducer<Long, byte[]> producer, Load load, long begun) throws Exception {
        var random = ThreadLocalRandom.current();
        byte[] value = new byte[load.bytes];
        for (int index = 0; index < value.length; index++) {
            value[index] = (byte) ('A' + random.nextInt(26));
        }
        boolean isTransactional = load.delivery.equals("transactions");
        var keys = new ArrayList<Long>();
        long last = begun;
        long transactionAt = begun;
        if (isTransactional) {
            producer.initTransactions();
            producer.beginTransaction();
        }
        double count = random.nextDouble();
        for (long now = begun; now - begun < load.seconds * 1000; now = System.currentTimeMillis()) {
            double seconds = (now - begun) / 1000.0;
            double due = (Math.floor(seconds) * load.duty + Math.min(seconds % 1, load.duty)) * load.rate;
            if (now - last > load.blockedMs) {
                addFailure(now - load.blockedMs);
                count = due;
            }
            last = now;
            if (isTransactional && now - transactionAt > TRANSACTION_MS) {
                commit(producer, keys);
                producer.beginTransaction();
                transactionAt = System.currentTimeMillis();
            } else if (count > due) {
                Thread.sleep(2);
            } else {
                count++;
                long key = sent.incrementAndGet();
                if (isTransactional) {
                    keys.add(key);
                    uncommitted.add(key);
                }
                sendOne(producer, "sweep-" + random.nextInt(load.topics), key, value, load.delivery.equals("sync"));
            }
        }
        if (isTransactional) {
            commit(producer, keys);
        }
        producer.flush();
    }

    static void sendOne(KafkaProducer<Long, byte[]> producer, String topic, long key, byte[] value, boolean waits)
        throws Exception {
        long sentMs = System.currentTimeMillis();
        ByteBuffer.wrap(value).putDouble(sentMs);
        var result = producer.send(new ProducerRecord<>(topic, key, value), (stored, failure) ->
            trips.add(new long[] {key, sentMs, failure == null ? System.currentTimeMillis() - sentMs : -1}));
        if (waits) {
            result.get();
        }
    }
}
