package io.kafkachaos.client;

import java.util.ArrayList;
import java.util.List;

/**
 * How a group's records and rate vary ({@code src/model/load_profile.rs}). A size or count of 0 means that there is none.
 *
 * @param randomShare the share of each value's filler that is random
 */
record Profile(int maxValueBytes, double randomShare, double hotKeyRatio, long records, int perTopic, List<Period> schedule) {
    static final Profile PLAIN = new Profile(0, 1, 0, 0, 0, List.of());

    /** A time in which the rate changes linearly, from one share of the full rate to another. */
    record Period(double micros, double from, double to) {
        double integral() {
            return (from + to) / 2.0 * micros;
        }
    }

    /** Reads the words of the command {@code profile}. */
    static Profile of(String[] words) {
        List<Period> schedule = new ArrayList<>();
        for (int at = 6; at < words.length; at += 3) {
            schedule.add(new Period(Long.parseLong(words[at]), Double.parseDouble(words[at + 1]), Double.parseDouble(words[at + 2])));
        }
        return new Profile(Integer.parseInt(words[1]), Double.parseDouble(words[2]), Double.parseDouble(words[3]),
            Long.parseLong(words[4]), Integer.parseInt(words[5]), schedule);
    }

    /** The number of records that one of {@code count} producers sends at most. */
    long recordsOf(int producer, int count) {
        return records == 0 ? Long.MAX_VALUE : records / count + (producer < records % count ? 1 : 0);
    }

    /** When a record is due under the schedule, given when it is due at the full rate. */
    long stretchedMicros(long atFullRate) {
        if (schedule.isEmpty()) {
            return atFullRate;
        }
        double ofCycle = 0;
        double cycleMicros = 0;
        for (Period period : schedule) {
            ofCycle += period.integral();
            cycleMicros += period.micros;
        }
        double cycles = Math.floor(atFullRate / ofCycle);
        double rest = atFullRate - cycles * ofCycle;
        double at = cycles * cycleMicros;
        for (Period period : schedule) {
            if (rest < period.integral()) {
                double slope = (period.to - period.from) / period.micros;
                double rateThen = Math.sqrt(Math.max(period.from * period.from + 2.0 * slope * rest, 0));
                at += rest > 0 ? 2.0 * rest / (period.from + rateThen) : 0;
                break;
            }
            rest -= period.integral();
            at += period.micros;
        }
        return Math.round(at);
    }
}
