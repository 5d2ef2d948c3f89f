/** Compares the read cache with a plain map. A cached record must be current and durable. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { createReadCache, hashCacheKey, ReadCache } from '../../../lib/core/runtime/read-cache.ts';
import { DigestedRecord } from '../../../lib/core/store/digested-record.ts';
import '../../helpers/runner/same-cases.ts';

const step = fc.record({
  partition: fc.constantFrom(...([0, 1, 65_535] as PartitionId[])),
  /** Few keys, so that many are overwritten. They vary in length and include high bytes. */
  key: fc.integer({ min: 0, max: 40 }).map((n) => `\x01\xff${'k'.repeat(n % 5)}${n}` as RecordKey),
  /** `null`: it is only read. */
  record: fc.option(fc.uint8Array({ minLength: 1, maxLength: 700 }), { freq: 3 }),
  isDigestOnly: fc.boolean(),
  commits: fc.boolean(),
  /** The number of commits that an fsync makes durable after this step. */
  syncCount: fc.nat(2),
});

testProp(
  "the read cache returns a key's latest write only if it is durable, and otherwise misses [slow]",
  [fc.array(step, { minLength: 200, maxLength: 1500, size: 'max' })],
  (t, steps) => {
    const buffer = createReadCache(0);
    const [node, reader] = [
      new ReadCache(buffer, nodeAddress(3)),
      new ReadCache(buffer, nodeAddress(3)),
    ];
    const committed = new Map<string, Uint8Array>();
    const written = new Map<string, Uint8Array>();
    /** The number of the commit that has each key's last write. */
    const commitOf = new Map<string, number>();
    let commitNumber = 0;
    let durableNumber = 0;
    let foundCount = 0;
    for (const { partition, key, record, isDigestOnly, commits, syncCount } of steps) {
      const name = `${partition} ${key}`;
      if (record !== null) {
        node.invalidate(partition, key, commitNumber);
        written.set(name, record);
        commitOf.set(name, commitNumber + 1);
      }
      const held = written.get(name) ?? committed.get(name);
      if (held !== undefined) {
        const { digest } = new DigestedRecord(key, held);
        const entry = { record: isDigestOnly ? null : held, digest };
        node.offer(partition, key, entry, { commitNumber, durableNumber });
      }
      const position = reader.find(hashCacheKey(partition, key), partition, key);
      if (position !== 0) {
        foundCount++;
        if (reader.hasRecord) t.deepEqual(reader.read(), committed.get(name));
        t.true(reader.isIntact(position));
        t.false(written.has(name));
        t.true(commitOf.get(name)! <= durableNumber);
      }
      durableNumber = Math.min(commitNumber, durableNumber + syncCount);
      if (!commits || written.size === 0) continue;
      commitNumber++;
      for (const [each, value] of written) committed.set(each, value);
      written.clear();
    }
    t.true(foundCount > 0);
  },
  { numRuns: 60 },
);

testProp(
  'a cached key shows its last durable record, marked as superseded while a later one waits [slow]',
  [fc.array(step, { minLength: 200, maxLength: 1500, size: 'max' })],
  (t, steps) => {
    const buffer = createReadCache(0);
    const [node, reader] = [0, 1].map(() => new ReadCache(buffer, nodeAddress(3)));
    const writes = new Map<string, { record: Uint8Array; commitNumber: number }[]>();
    let commitNumber = 0;
    let durableNumber = 0;
    let foundCount = 0;
    for (const { key, record, isDigestOnly, commits, syncCount } of steps) {
      const partition = 0 as PartitionId;
      const history = writes.get(key) ?? [];
      writes.set(key, history);
      const last = history.at(-1)?.record;
      if (record !== null) {
        if (isDigestOnly && syncCount === 0) node!.invalidate(partition, key, commitNumber);
        else node!.supersede(partition, key, record, commitNumber);
        history.push({ record, commitNumber: commitNumber + 1 });
      } else if (last !== undefined) {
        node!.offer(partition, key, new DigestedRecord(key, last), { commitNumber, durableNumber });
      }
      if (commits) commitNumber++;
      if (syncCount === 2)
        durableNumber = Math.max(durableNumber, commitNumber - Number(isDigestOnly));
      node!.publishDurable(durableNumber);
      for (const [each, all] of writes) {
        const name = each as RecordKey;
        if (reader!.find(hashCacheKey(partition, name), partition, name) === 0) continue;
        foundCount++;
        const durable = all.findLast((write) => write.commitNumber <= durableNumber);
        const isRight =
          durable !== undefined && Buffer.compare(reader!.read(), durable.record) === 0;
        if (!isRight || reader!.isSuperseded !== (durable !== all.at(-1))) t.fail(each);
      }
    }
    t.true(foundCount > 0);
  },
  { numRuns: 40 },
);

test('clearing the read cache in steps removes only the entries of its node', (t) => {
  const buffer = createReadCache(2 ** 21);
  const [node, other] = [
    new ReadCache(buffer, nodeAddress(1)),
    new ReadCache(buffer, nodeAddress(2)),
  ];
  const partition = 0 as PartitionId;
  const keys = Array.from({ length: 500 }, (_, index) => `\x01k${index}` as RecordKey);
  const fill = (cache: ReadCache): void => {
    for (const key of keys) {
      const { digest } = new DigestedRecord(key, Uint8Array.of(1));
      cache.offer(partition, key, { record: null, digest }, { commitNumber: 1, durableNumber: 1 });
    }
  };
  const countOf = (cache: ReadCache): number =>
    keys.filter((key) => cache.find(hashCacheKey(partition, key), partition, key) !== 0).length;
  fill(node);
  fill(other);
  t.true([...node.clearSteps()].length > 1);
  t.deepEqual([node, other].map(countOf), [0, keys.length]);
  fill(node);
  node.clear();
  t.is(countOf(node), 0, 'later entries can be cleared too');
});
