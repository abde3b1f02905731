package io.kafkachaos.client;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.LongStream;

/** Schedules, keys and values of a few producers, as {@code crates/load/src/golden.rs} writes them. */
final class Golden {
    private static final long PLAN_SEED = 7;
    private static final String[] GROUPS = {"steady", "größer"};

    private Golden() {
    }

    static List<String> lines() {
        List<String> lines = new ArrayList<>();
        for (String group : GROUPS) {
            for (int producer : new int[] {0, 3}) {
                String who = group + " " + producer;
                lines.add(who + " constant " + times(DueTimes.constant(3.7, producer, 10)));
                lines.add(who + " poisson " + times(DueTimes.poisson(20, Seeds.arrivals(PLAN_SEED, group, producer))));
                Payload payload = new Payload(0, 1_000, Profile.PLAIN, PLAN_SEED, group, producer);
                lines.add(who + " keys " + text(payload.key(0)) + " " + text(payload.key(1)) + " " + text(payload.key(999)));
                for (int size : new int[] {3, 7, 19, 31, 32, 45}) {
                    byte[] value = new Payload(size, 0, Profile.PLAIN, PLAN_SEED, group, producer).value(77, -5);
                    lines.add(who + " value " + hex(value));
                }
                Profile profile = Profile.of("profile 70 0.4 0.7 0 0 2500000 0.0 0.9 700000 0.0 0.0 1000000 1.0 0.3".split(" "));
                lines.add(who + " scheduled " + times(DueTimes.constant(37, producer, 10).following(profile)));
                Payload varied = new Payload(40, 1_000, profile, PLAN_SEED, group, producer);
                lines.add(who + " hot " + String.join(" ", LongStream.of(0, 1, 2, 3, 1_000).mapToObj(at -> text(varied.key(at))).toList()));
                lines.add(who + " varied " + hex(varied.value(77, -5)));
            }
        }
        return lines;
    }

    /** The first five and the ten thousandth. */
    private static String times(DueTimes times) {
        StringBuilder text = new StringBuilder();
        for (int index = 1; index <= 10_000; index++) {
            long next = times.nextMicros();
            if (index <= 5) {
                text.append(next).append(' ');
            } else if (index == 10_000) {
                text.append(next);
            }
        }
        return text.toString();
    }

    private static String text(byte[] bytes) {
        return new String(bytes, java.nio.charset.StandardCharsets.US_ASCII);
    }

    private static String hex(byte[] bytes) {
        StringBuilder text = new StringBuilder();
        for (byte one : bytes) {
            text.append(String.format("%02x", one));
        }
        return text.toString();
    }
}
