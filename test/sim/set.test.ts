/**
 * Tests `set` under message loss and node failures. A value that was acknowledged before a `set`
 * began is never read as a sibling of the new value.
 */
import test from 'ava';
import { json } from '../../lib/core/base/json.ts';
import { simulate } from '../../lib/simulator/model-host/simulate.ts';
import type { SimulatedSession } from '../../lib/simulator/model-host/simulate-options.ts';

/** Virtual milliseconds. */
interface Interval {
  readonly beganMs: number;
  readonly endedMs: number;
}

/** The acknowledged writes, by value, and the reads. */
interface Log {
  readonly writes: Map<string, Interval>;
  readonly reads: (Interval & { readonly siblings: readonly string[] })[];
}

const keys = ['x', 'y'];
const replication = { n: 3, r: 2, w: 2, strict: true };

test('bucket.set() replaces every previously acknowledged value under faults', async (t) => {
  let overlapCount = 0;
  const { failures, seeds } = await simulate({
    seeds: 12,
    nodes: 5,
    sessions: 4,
    replication,
    faults: [
      'loss',
      'duplication',
      'reordering',
      'delay',
      'partition',
      'one-way',
      'crash',
      'pause',
    ],
    workload: async (cluster, { sessions }) => {
      const logs = new Map(
        keys.map((key): [string, Log] => [key, { writes: new Map(), reads: [] }]),
      );
      const now = () => cluster.nowMs;
      await Promise.all(sessions.map((session) => work(session, logs, now)));
      return logs;
    },
    check: (_cluster, logs) => {
      for (const { writes, reads } of logs.values()) {
        for (const read of reads) {
          if (read.siblings.length > 1) overlapCount++;
          const seen = read.siblings.map((value) => [value, writes.get(value)] as const);
          const latest = [...writes].filter(([, { endedMs }]) => endedMs < read.beganMs);
          for (const [value, write] of seen) {
            const later = latest.find(
              ([other, { beganMs }]) =>
                other !== value && write !== undefined && write.endedMs < beganMs,
            );
            if (later !== undefined)
              throw new Error(`${value} survived the later write ${later[0]}`);
          }
        }
      }
    },
  });
  t.deepEqual(
    failures.map(({ error }) => String(error)),
    [],
  );
  t.is(seeds, 12);
  t.log(`${overlapCount} reads saw siblings`);
});

async function work(
  { bucket, index, random, sleep }: SimulatedSession,
  logs: ReadonlyMap<string, Log>,
  now: () => number,
): Promise<void> {
  const values = bucket('b', { codec: json<string>() });
  for (let count = 0; count < 40; count++) {
    const key = random.pick(keys);
    const { writes, reads } = logs.get(key)!;
    const beganMs = now();
    try {
      if (random.chance(0.5)) {
        const { siblings } = await values.get(key);
        reads.push({ beganMs, endedMs: now(), siblings });
      } else {
        const value = `${index}.${count}`;
        await values.set(key, value);
        writes.set(value, { beganMs, endedMs: now() });
      }
    } catch {
      // A write that may or may not have happened has no interval.
    }
    await sleep(random.int(20));
  }
}
