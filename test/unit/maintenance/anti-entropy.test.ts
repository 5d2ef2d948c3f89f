/**
 * Tests anti-entropy and the scrub in isolation: which messages replica nodes send, when, and how
 * much at once.
 */

import test from 'ava';
import { allPartitions, nodeAddress, type PartitionId } from '../../../lib/core/base/address.ts';
import { intervalOf } from '../../../lib/core/base/key-interval.ts';
import { decodeVersionSet, siblingCount } from '../../../lib/core/clock/version-set.ts';
import { MessageKind, type RepairRangeReply } from '../../../lib/core/protocol/messages.ts';
import { copiesIn, keyOf, recordOf } from '../../helpers/protocol/copies.ts';
import { SyncFixture, type SyncNode } from '../../helpers/protocol/sync-fixture.ts';

const P = 0 as PartitionId;
const names = Array.from({ length: 60 }, (_, index) => `k${String(index).padStart(2, '0')}`);

/** Stores the same records on all replica nodes, builds their trees, and clears the message log. */
function fill(fixture: SyncFixture, keyNames: readonly string[] = names, bytes = 10): void {
  for (const name of keyNames) {
    const record = recordOf(9, name.padEnd(bytes, '.'));
    for (const owner of fixture.owners(P)) owner.put(P, keyOf(name), record);
  }
  fixture.run(100);
  fixture.sent = [];
}

/** Each value once, sorted, because the test compares sets in the order of insertion. */
function distinct<T>(items: readonly T[]): T[] {
  return [...new Set(items)].sort();
}

function sweepAll(fixture: SyncFixture): void {
  fixture.run(10_000);
}

function owed(nodes: readonly SyncNode[]): number {
  return nodes.reduce((sum, node) => sum + node.metadata.owedCount, 0);
}

function repliesOf(fixture: SyncFixture): Omit<RepairRangeReply, 'kind' | 'requestId'>[] {
  return fixture.clientInbox.map((message) => {
    if (message.kind !== MessageKind.RepairRangeReply) throw new Error('not a reply');
    const { kind: _, requestId: __, ...reply } = message;
    return reply;
  });
}

// ------------------------------------------------------------------------------------------ comparing

test('anti-entropy: identical replicas exchange only Merkle roots and write nothing', (t) => {
  const fixture = new SyncFixture({ seed: 1 });
  fill(fixture);
  const writeCounts = fixture.nodes.map((node) => node.changes.length);
  sweepAll(fixture);
  t.deepEqual(Object.keys(fixture.counts()).sort(), ['SyncRoots', 'SyncRootsReply']);
  t.deepEqual(
    fixture.nodes.map((node) => node.changes.length),
    writeCounts,
  );
  for (const { antiEntropy } of fixture.nodes) {
    t.true(antiEntropy.counters.syncRangeCount >= 5, 'each node initiated exchanges');
    t.is(antiEntropy.counters.syncDifferentCount, 0);
  }
});

test('anti-entropy stops sending records to a node whose transfer has started', (t) => {
  const fixture = new SyncFixture({ seed: 1 });
  fill(fixture);
  const [first] = fixture.owners(P);
  for (const name of names.slice(1)) first!.remove(P, keyOf(name));
  fixture.runUntil(() => fixture.counts().SyncLeaves !== undefined, 5_000);
  first!.filling.add(P);
  sweepAll(fixture);
  t.deepEqual(fixture.keysSent(), []);
  first!.filling.clear();
  sweepAll(fixture);
  t.true(fixture.isConverged);
});

test('anti-entropy: each node contacts one peer per period, in round-robin order', (t) => {
  const fixture = new SyncFixture({ seed: 2, nodeCount: 4, antiEntropyMs: 1000 });
  fill(fixture, ['k']);
  fixture.run(12_000);
  const owners = fixture.owners(P).map(({ address }) => address);
  for (const owner of owners) {
    const asked = fixture.sent
      .filter(({ source, message }) => source === owner && message.kind === MessageKind.SyncRoots)
      .map(({ target }) => target);
    t.true(asked.length >= 11 && asked.length <= 13, `asked ${asked.length} times`);
    t.deepEqual(distinct(asked), distinct(owners.filter((other) => other !== owner)));
    for (const [index, target] of asked.slice(1).entries()) t.not(target, asked[index]);
  }
});

test('anti-entropy: only the records that differ are transferred', (t) => {
  const fixture = new SyncFixture({ seed: 3 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  const lacking = ['k03', 'k17', 'k59'].map(keyOf);
  for (const key of lacking) first!.remove(P, key);
  const newer = recordOf(1, 'newer', 3, second!.read(P, keyOf('k20')) as Uint8Array);
  second!.put(P, keyOf('k20'), newer);
  sweepAll(fixture);
  t.deepEqual(fixture.differences(), []);
  t.deepEqual(distinct(fixture.keysSent()), distinct([...lacking, keyOf('k20')]));
  const toFirst = fixture.sent.filter(({ target }) => target === first!.address);
  const keysToFirst = toFirst.flatMap(({ message }) => copiesIn(message).map(({ key }) => key));
  t.is(keysToFirst.filter((key) => lacking.includes(key)).length, 3);
  const stored = fixture.nodes.reduce((sum, { antiEntropy }) => {
    return sum + antiEntropy.counters.syncSentCount;
  }, 0);
  t.is(stored, fixture.keysSent().length);
  t.true(
    stored <= 3 + 4,
    'a missing record is sent once, and a divergent record in both directions',
  );
  const named = fixture.sent.flatMap(({ message }) =>
    message.kind === MessageKind.SyncKeys ? message.keys : [],
  );
  t.true(named.length <= 12, `${named.length} of 60 keys were listed`);
});

test('anti-entropy: differences caused by in-flight writes do not trigger transfers', (t) => {
  const fixture = new SyncFixture({ seed: 35 });
  fill(fixture);
  const [first, ...others] = fixture.owners(P);
  const lost = keyOf('k17');
  let late: (() => void)[] = [];
  const write = (number: number) => {
    const key = keyOf(names[number % 10]!);
    const record = recordOf(1, `${number}`, 3, first!.read(P, key) as Uint8Array);
    first!.put(P, key, record);
    for (const arrive of late) arrive();
    late = others.map((other) => () => other.put(P, key, record));
    fixture.run(20);
  };
  for (let number = 0; number < 500; number++) {
    if (number === 250) others[0]!.remove(P, lost);
    write(number);
  }
  t.true(fixture.seen.has('anti-entropy: a difference between leaves is transient'));
  t.deepEqual(distinct(fixture.keysSent()), [lost]);
});

test('anti-entropy: conflicting versions are merged into siblings on all replicas', (t) => {
  const fixture = new SyncFixture({ seed: 4 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  const key = keyOf('k10');
  const before = first!.read(P, key) as Uint8Array;
  first!.put(P, key, recordOf(1, 'one', 3, before));
  second!.put(P, key, recordOf(2, 'other', 3, before));
  sweepAll(fixture);
  t.true(fixture.isConverged);
  t.is(siblingCount(decodeVersionSet(first!.read(P, key) as Uint8Array)), 2);
  t.true(fixture.seen.has('anti-entropy: two replicas of a key differ'));
});

test('anti-entropy: a record on a single replica spreads to the others', (t) => {
  const fixture = new SyncFixture({ seed: 5 });
  fixture.run(100);
  const [, , third] = fixture.owners(P);
  third!.put(P, keyOf('k'), recordOf(1, 'v'));
  t.true(Number.isFinite(fixture.runUntil(() => fixture.isConverged, 3_000)));
});

test('anti-entropy: a peer that is still building its Merkle tree is retried later', (t) => {
  const fixture = new SyncFixture({ seed: 6 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  first!.remove(P, keyOf('k05'));
  fixture.postponed = 'scrub';
  second!.trees.invalidate(P);
  first!.metadata.requireSync(P);
  fixture.run(3_000);
  t.true(fixture.seen.has('anti-entropy: a peer is still building its Merkle tree'));
  t.not(first!.metadata.syncReason(P), null);
  t.truthy(first!.read(P, keyOf('k05')), 'the third replica also has the record');
  fixture.postponed = null;
  sweepAll(fixture);
  t.true(fixture.isConverged);
  t.is(owed(fixture.nodes), 0);
});

test('anti-entropy: an exchange with an unresponsive peer is retried, abandoned and later restarted', (t) => {
  const fixture = new SyncFixture({ seed: 7, antiEntropyMs: 60_000 });
  fill(fixture);
  const [first] = fixture.owners(P);
  first!.remove(P, keyOf('k05'));
  fixture.faults.loss = 1;
  first!.metadata.requireSync(P);
  fixture.run(5_000);
  const roots = fixture.sent.filter(({ message }) => message.kind === MessageKind.SyncRoots);
  const ids = new Set(roots.map(({ message }) => (message as { requestId: number }).requestId));
  t.true(first!.antiEntropy.counters.syncFailedCount >= 1);
  t.true(roots.length > ids.size, 'a request is retried');
  t.true(roots.length <= 5 * ids.size);
  t.not(first!.metadata.syncReason(P), null, 'the partition stays unsynced without replies');
  fixture.faults.loss = 0;
  t.true(Number.isFinite(fixture.runUntil(() => first!.metadata.owedCount === 0, 5_000)));
  t.true(fixture.isConverged);
});

test('anti-entropy: retries to a replica with a full disk are rate-limited', (t) => {
  const fixture = new SyncFixture({ seed: 8, antiEntropyMs: 60_000 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  second!.remove(P, keyOf('k05'));
  second!.isFull = true;
  first!.metadata.requireSync(P);
  fixture.run(5_000);
  t.not(first!.metadata.syncReason(P), null);
  t.true(fixture.seen.has('anti-entropy: a comparison makes no progress'));
  const sentCount = fixture.keysSent().length;
  t.true(sentCount >= 4 && sentCount <= 3 * 5, `${sentCount} in five seconds`);
  second!.isFull = false;
  fixture.run(2_000);
  t.true(fixture.isConverged);
  t.is(first!.metadata.syncReason(P), null);
});

test('anti-entropy: replicas converge on the newer tombstone GC epoch, whichever side initiates', (t) => {
  for (const [informed, writer] of [
    [0, 0],
    [0, 1],
    [1, 0],
    [1, 1],
  ] as const) {
    const fixture = new SyncFixture({ seed: 9, antiEntropyMs: 1_000_000 });
    fill(fixture);
    const owners = fixture.owners(P);
    for (const owner of [owners[informed]!, owners[2]!]) {
      fixture.turn(owner.address, (context, { replica }) => replica.observeEpoch(context, P, 7));
    }
    owners[writer]!.put(P, keyOf('new'), recordOf(writer, 'new'));
    owners[0]!.metadata.requireSync(P);
    t.true(Number.isFinite(fixture.runUntil(() => owed(owners) === 0, 5_000)));
    t.true(fixture.isConverged);
    for (const owner of owners) t.is(owner.metadata.epochOf(P), 7);
  }
});

test('anti-entropy: N=1 records are not copied to other nodes', (t) => {
  const fixture = new SyncFixture({ seed: 34 });
  fill(fixture);
  const [first, second, third] = fixture.owners(P);
  for (const name of names) {
    first!.put(P, keyOf(`${name} alone`), recordOf(1, name, 1));
    second!.put(P, keyOf(name), recordOf(2, 'new', 3, second!.read(P, keyOf(name)) as Uint8Array));
  }
  sweepAll(fixture);
  t.true(fixture.isConverged);
  for (const other of [second!, third!]) {
    t.true(names.every((name) => other.read(P, keyOf(`${name} alone`)) === null));
  }
});

test('anti-entropy: a truncated response is followed by a request for the remaining keys', (t) => {
  const fixture = new SyncFixture({ seed: 35, antiEntropyMs: 1_000_000, syncCountMax: 2 });
  fixture.run(100);
  const [, second, third] = fixture.owners(P);
  for (const name of names) second!.put(P, keyOf(name), recordOf(1, name, 2));
  second!.put(P, keyOf('the last'), recordOf(1, 'v'));
  third!.metadata.requireSync(P);
  t.true(Number.isFinite(fixture.runUntil(() => third!.metadata.owedCount === 0, 5_000)));
  t.truthy(third!.read(P, keyOf('the last')));
});

// --------------------------------------------------------------------------------------------- limits

test('anti-entropy: messages stay within their key and byte limits', (t) => {
  const fixture = new SyncFixture({ seed: 11, syncCountMax: 16 });
  fill(fixture, [], 0);
  const [first, , third] = fixture.owners(P);
  for (const name of names) third!.put(P, keyOf(name), recordOf(9, name.padEnd(30_000, '.')));
  for (const name of names.slice(0, 20)) {
    first!.put(P, keyOf(name), recordOf(8, name.padEnd(30_000, '.')));
  }
  sweepAll(fixture);
  t.true(fixture.isConverged);
  const bursts = new Map<string, number>();
  for (const { source, target, message } of fixture.sent) {
    if (message.kind === MessageKind.SyncKeys) {
      t.true(message.keys.length <= 16);
      // The peer may ask for every key that was named.
      t.true(message.keys.length <= Math.ceil((256 * 1024) / 30_000) + 1);
    }
    const link = `${source} ${target}`;
    if (message.kind === MessageKind.ReplicaPut) {
      const sent = message.copies.reduce((sum, { record }) => sum + record.length, 0);
      const bytes = (bursts.get(link) ?? 0) + sent;
      bursts.set(link, bytes);
      // A node may have one outgoing and one incoming exchange with the same peer.
      t.true(bytes <= 2 * (256 * 1024 + 30_100), `${bytes} bytes at once`);
    } else {
      bursts.delete(link);
    }
  }
  t.true(fixture.seen.has('anti-entropy: a response covers only part of a range'));
});

test('anti-entropy: a partition converges when it is compared in batches of two keys', (t) => {
  const fixture = new SyncFixture({ seed: 12, syncCountMax: 2, buggify: 0.2, refusal: 0.2 });
  fill(fixture, []);
  const [first, second] = fixture.owners(P);
  for (const [index, name] of names.entries()) {
    if (index % 3 !== 0) first!.put(P, keyOf(name), recordOf(index, name));
    if (index % 3 !== 1) second!.put(P, keyOf(name), recordOf(index, name));
  }
  t.true(Number.isFinite(fixture.runUntil(() => fixture.isConverged, 60_000)));
});

// --- Partitions marked for sync ------------------------------------------------------------------

test('anti-entropy: a partition marked for sync is promptly compared with all other replicas', (t) => {
  const fixture = new SyncFixture({ seed: 13, nodeCount: 5, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second, third] = fixture.owners(P);
  first!.remove(P, keyOf('k01'));
  third!.put(P, keyOf('only'), recordOf(3, 'at the third'));
  first!.metadata.requireSync(P);
  const tookMs = fixture.runUntil(() => first!.metadata.owedCount === 0, 5_000);
  t.true(tookMs <= 1_500, `took ${tookMs} ms`);
  for (const name of ['k01', 'only']) t.truthy(first!.read(P, keyOf(name)));
  t.is(first!.antiEntropy.counters.syncSettledCount, 1);
  const asked = fixture.sent.map(({ target }) => target);
  t.deepEqual(distinct(asked), distinct([first!.address, second!.address, third!.address]));
});

test('anti-entropy: a pending sync waits for a down replica without sending messages', (t) => {
  const fixture = new SyncFixture({ seed: 14, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second, third] = fixture.owners(P);
  fixture.down.add(third!.address);
  first!.remove(P, keyOf('k01'));
  first!.metadata.requireSync(P);
  t.false(first!.antiEntropy.isIdle);
  t.true(Number.isFinite(fixture.runUntil(() => first!.antiEntropy.isIdle, 3_000)));
  t.truthy(first!.read(P, keyOf('k01')), 'the record was fetched from the other peer');
  t.not(first!.metadata.syncReason(P), null);
  fixture.sent = [];
  fixture.run(10_000);
  t.deepEqual(fixture.counts(), {});
  fixture.down.delete(third!.address);
  t.false(first!.antiEntropy.isIdle);
  fixture.run(1_500);
  t.is(first!.metadata.syncReason(P), null);
  t.deepEqual(
    distinct(fixture.sent.map(({ target }) => target)),
    distinct([first!.address, second!.address, third!.address]),
  );
});

test('anti-entropy restores a wiped node, for every replication factor', (t) => {
  const fixture = new SyncFixture({ seed: 15, nodeCount: 6, antiEntropyMs: 1_000_000 });
  fill(fixture, []);
  const lost = fixture.owners(P)[1]!;
  for (let partition = 0; partition < 8; partition++) {
    for (const factor of [2, 3, 5]) {
      for (const owner of fixture.owners(partition, factor)) {
        if (owner === lost) continue;
        const key = keyOf(`of${factor}`);
        owner.put(partition as PartitionId, key, recordOf(factor, 'v', factor));
      }
    }
    lost.metadata.requireSync(partition as PartitionId);
  }
  t.true(Number.isFinite(fixture.runUntil(() => lost.metadata.owedCount === 0, 10_000)));
  t.deepEqual(fixture.differences(), []);
  for (let partition = 0; partition < 8; partition++) {
    for (const factor of [2, 3, 5]) {
      const isOwner = fixture.owners(partition, factor).includes(lost);
      const record = lost.read(partition as PartitionId, keyOf(`of${factor}`));
      t.is(record !== null, isOwner, `partition ${partition}, N = ${factor}`);
    }
  }
});

test('anti-entropy: a sync includes the extra replicas of records with a higher N', (t) => {
  const fixture = new SyncFixture({ seed: 36, nodeCount: 6, antiEntropyMs: 1_000_000 });
  fixture.run(100);
  const owners = fixture.owners(P, 5);
  const [first] = owners;
  for (const owner of owners.slice(1)) owner.put(P, keyOf('k'), recordOf(1, 'v', 5));
  owners[4]!.put(P, keyOf('only'), recordOf(2, 'at the fifth', 5));
  first!.metadata.requireSync(P);
  t.true(Number.isFinite(fixture.runUntil(() => first!.metadata.owedCount === 0, 5_000)));
  t.truthy(first!.read(P, keyOf('only')));
});

test('anti-entropy: an unresponsive peer is skipped instead of being retried for every partition', (t) => {
  const many = { partitionCount: 64, antiEntropyMs: 1_000_000 };
  const fixture = new SyncFixture({ seed: 37, ...many });
  fixture.run(100);
  fixture.sent = [];
  fixture.faults.loss = 1;
  const [node] = fixture.nodes;
  for (let partition = 0; partition < 64; partition++)
    node!.metadata.requireSync(partition as PartitionId);
  fixture.run(5_000);
  t.is(distinct(fixture.sent.map(({ target }) => target)).length, 2);
  t.is(node!.antiEntropy.counters.syncFailedCount, 2);
  fixture.faults.loss = 0;
  t.true(Number.isFinite(fixture.runUntil(() => node!.metadata.owedCount === 0, 10_000)));
});

// --- Several partitions in one pass --------------------------------------------------------------

const ALL = allPartitions(8);

/** Starts the refill of node 0, which lacks all records, and runs until it compares keys. */
function beginRefill(): SyncFixture {
  const fixture = new SyncFixture({ seed: 39, antiEntropyMs: 1_000_000_000 });
  const [empty, ...peers] = fixture.nodes;
  fixture.run(100);
  for (const partition of ALL) {
    for (const peer of peers)
      for (const name of names) peer.put(partition, keyOf(name), recordOf(9, `${partition}`));
    empty!.metadata.requireSync(partition);
  }
  fixture.runUntil(() => fixture.counts().SyncKeys !== undefined, 5_000);
  return fixture;
}

test('anti-entropy compares the keys of all partitions in one pass', (t) => {
  const fixture = beginRefill();
  sweepAll(fixture);
  t.deepEqual(fixture.differences(), []);
  const passes = fixture.sent.filter(
    ({ message }) => message.kind === MessageKind.SyncKeys && message.after === null,
  );
  t.is(passes.length, 1);
  t.is(fixture.keysSent().length, ALL.length * names.length);
});

test('anti-entropy: a partition that the peer declines stays pending, and the others finish', (t) => {
  const fixture = new SyncFixture({ seed: 40, antiEntropyMs: 1_000_000_000 });
  const [node, peer] = fixture.nodes;
  fixture.run(100);
  for (const partition of ALL) {
    for (const name of names)
      peer!.put(partition, keyOf(`${7 - partition}${name}`), recordOf(9, name));
    node!.metadata.requireSync(partition);
  }
  fixture.runUntil(() => fixture.counts().SyncKeys !== undefined, 5_000);
  peer!.filling.add(P);
  sweepAll(fixture);
  t.deepEqual(
    ALL.filter((partition) => node!.metadata.syncReason(partition) !== null),
    [P],
  );
});

test('anti-entropy requests the listed keys of a step in which the peer finds no record', (t) => {
  const fixture = new SyncFixture({ seed: 41, antiEntropyMs: 1_000_000_000 });
  const [node, ...peers] = fixture.nodes;
  node!.put(P, keyOf('a'), recordOf(9, 'v'));
  // The peers' first step ends among the rows of other partitions.
  for (const { parts } of peers)
    parts.store.keyAhead = (from) => (from < keyOf('b') ? keyOf('b') : null);
  fixture.run(100);
  fixture.repair(node!, P);
  fixture.run(1_000);
  t.deepEqual(fixture.differences(), []);
});

test('a manual repair preempts a long comparison, which then resumes', (t) => {
  const fixture = beginRefill();
  fixture.repair(fixture.nodes[0]!, P, keyOf('none'));
  fixture.runUntil(() => fixture.clientInbox.length > 0, 5_000);
  t.is(repliesOf(fixture)[0]!.status, 'done');
  t.false(fixture.isConverged);
  sweepAll(fixture);
  t.true(fixture.isConverged);
  t.is(owed(fixture.nodes), 0);
});

test('a manual repair reports the outcome of each partition', (t) => {
  const fixture = new SyncFixture({ seed: 42, nodeCount: 4, antiEntropyMs: 1_000_000_000 });
  const [node] = fixture.owners(P);
  const intact = ALL.findLast((partition) => fixture.owners(partition).includes(node!))!;
  const foreign = ALL.find((partition) => !fixture.owners(partition).includes(node!))!;
  node!.put(intact, keyOf('k'), recordOf(9, 'v'));
  node!.put(P, keyOf('k'), recordOf(9, 'v', 1));
  fixture.run(100);
  node!.rot(P, keyOf('k'));
  fixture.repair(node!, [intact, P, foreign]);
  fixture.run(3_000);
  t.like(repliesOf(fixture)[0], {
    outcomes: ['done', 'damaged', 'misrouted'],
    damagedKeys: [keyOf('k')],
  });
});

// --- Corruption and the scrub --------------------------------------------------------------------

test('scrub: the first pass builds all Merkle trees', (t) => {
  const fixture = new SyncFixture({ seed: 16, refusal: 0.5, buggify: 0.2, scrubPeriodMs: 20_000 });
  for (const name of names) {
    for (const owner of fixture.owners(P)) owner.put(P, keyOf(name), recordOf(9, name));
  }
  const [first] = fixture.owners(P);
  t.false(first!.scrub.isIdle);
  fixture.runUntil(() => first!.scrub.counters.scrubPassCount > 0, 30_000);
  t.true(first!.scrub.isIdle);
  t.deepEqual(first!.wrongRanges(8), []);
  const { scrubPassCount, scrubReadCount, scrubBuiltCount } = first!.scrub.counters;
  t.deepEqual([scrubPassCount, scrubReadCount, scrubBuiltCount], [1, names.length, 8]);
  t.is(first!.scrub.progress, null);
});

test('scrub: every record is read once per period, and progress is reported', (t) => {
  const slow = { antiEntropyMs: 1_000_000, maintainCountMax: 1 };
  const fixture = new SyncFixture({ seed: 17, scrubPeriodMs: 10_000, ...slow });
  fill(fixture);
  const [first] = fixture.owners(P);
  fixture.run(9_000);
  t.is(first!.scrub.counters.scrubPassCount, 1);
  const { scrubReadCount } = first!.scrub.counters;
  const seen = new Set<number | null>();
  fixture.runUntil(() => {
    seen.add(first!.scrub.progress);
    return first!.scrub.counters.scrubPassCount === 2;
  }, 3_000);
  t.is(first!.scrub.counters.scrubReadCount - scrubReadCount, names.length);
  t.is(first!.scrub.counters.scrubBuiltCount, 8, 'trees are verified, not rebuilt');
  t.true(seen.size > 1, 'intermediate progress is reported');
  t.is(first!.scrub.counters.scrubMismatchCount, 0);
  fixture.run(30_100);
  t.is(first!.scrub.counters.scrubPassCount, 5);
});

test('scrub: corrupt records are detected and repaired from other replicas', (t) => {
  const fixture = new SyncFixture({ seed: 18, scrubPeriodMs: 5_000, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  const key = keyOf('k30');
  const sound = first!.read(P, key);
  first!.rot(P, key);
  second!.rot(P, keyOf('k31'));
  fixture.run(9_500);
  t.deepEqual(first!.read(P, key), sound);
  t.true(fixture.isConverged);
  t.deepEqual(distinct(fixture.keysSent()), [key, keyOf('k31')]);
  t.is(owed(fixture.nodes), 0);
  for (const node of fixture.nodes) t.deepEqual(node.wrongRanges(8), []);
  t.is(first!.scrub.counters.scrubCorruptCount, 1);
  t.is(first!.scrub.counters.scrubMismatchCount, 0, 'corruption does not count as a tree mismatch');
  t.is(first!.scrub.counters.scrubBuiltCount, 8, 'a repair needs no scan');
});

test('anti-entropy repairs a corrupt record even if a healthy peer initiates the exchange', (t) => {
  const fixture = new SyncFixture({ seed: 38, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  first!.rot(P, keyOf('k30'));
  first!.trees.markCorrupt(P, keyOf('k30'));
  fixture.postponed = 'antiEntropy';
  fixture.runUntil(() => first!.scrub.isIdle, 2_000);
  t.not(
    first!.metadata.syncReason(P),
    null,
    'the corrupt node has also scheduled its own exchange',
  );
  first!.metadata.finishSync(P);
  fixture.postponed = null;
  second!.metadata.requireSync(P);
  t.true(Number.isFinite(fixture.runUntil(() => second!.metadata.owedCount === 0, 5_000)));
  t.true(first!.read(P, keyOf('k30')) instanceof Uint8Array);
});

test('anti-entropy does not keep requesting a record that is corrupt on all replicas', (t) => {
  const fixture = new SyncFixture({ seed: 19, scrubPeriodMs: 5_000, antiEntropyMs: 500 });
  fill(fixture);
  for (const owner of fixture.owners(P)) owner.rot(P, keyOf('k30'));
  fixture.run(8_000);
  t.is(owed(fixture.nodes), 0);
  fixture.sent = [];
  const builtCounts = fixture.nodes.map(({ scrub }) => scrub.counters.scrubBuiltCount);
  fixture.run(1_900);
  t.deepEqual(Object.keys(fixture.counts()).sort(), ['SyncRoots', 'SyncRootsReply']);
  // Another differing key makes anti-entropy read the record that is already known to be corrupt.
  fixture.owners(P)[0]!.remove(P, keyOf('k31'));
  fixture.run(3_000);
  t.truthy(fixture.owners(P)[0]!.read(P, keyOf('k31')));
  t.deepEqual(
    fixture.nodes.map(({ scrub }) => scrub.counters.scrubBuiltCount),
    builtCounts,
  );
});

test('anti-entropy repairs corruption that it discovers while comparing keys', (t) => {
  const fixture = new SyncFixture({ seed: 20, antiEntropyMs: 500 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  first!.rot(P, keyOf('k30'));
  // All leaves differ, so all keys are read.
  for (const name of names) {
    const newer = recordOf(7, 'newer', 3, second!.read(P, keyOf(name)) as Uint8Array);
    second!.put(P, keyOf(name), newer);
  }
  fixture.run(6_000);
  t.true(fixture.isConverged);
  t.true(first!.read(P, keyOf('k30')) instanceof Uint8Array);
  for (const node of fixture.nodes) t.deepEqual(node.wrongRanges(8), []);
  t.is(owed(fixture.nodes), 0);
});

test('scrub: a Merkle tree that does not match its records is rebuilt and triggers anti-entropy', (t) => {
  const fixture = new SyncFixture({ seed: 21, scrubPeriodMs: 5_000, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first] = fixture.owners(P);
  // As if the trees had missed a change.
  first!.trees.onChange(P, keyOf('k02'), first!.read(P, keyOf('k02')), null);
  t.is(first!.wrongRanges(8).length, 1);
  fixture.run(8_000);
  t.is(first!.scrub.counters.scrubMismatchCount, 1);
  t.deepEqual(first!.wrongRanges(8), []);
  t.is(owed(fixture.nodes), 0);
  t.is(first!.antiEntropy.counters.syncSettledCount, 2, 'closing a gap takes two sweeps');
  t.deepEqual(first!.metadata.gaps.partitions, []);
});

test('scrub: an invalidated Merkle tree is rebuilt within a second', (t) => {
  const fixture = new SyncFixture({ seed: 22 });
  fill(fixture);
  const [first] = fixture.owners(P);
  first!.trees.invalidate(P);
  t.false(first!.scrub.isIdle);
  t.true(fixture.runUntil(() => first!.scrub.isIdle, 5_000) <= 1_000);
  t.deepEqual(first!.wrongRanges(8), []);
  t.is(first!.scrub.counters.scrubPassCount, 1);
  t.is(first!.scrub.counters.scrubBuiltCount, 9);
});

test('scrub: corrupt hints are dropped, and intact hints are kept', (t) => {
  const fixture = new SyncFixture({ seed: 24, scrubPeriodMs: 1_000, maintainCountMax: 1 });
  const [node] = fixture.nodes;
  const { hints } = node!.parts;
  const keys = names.map(keyOf);
  const damaged = keys.filter((_, index) => index % 7 === 0);
  for (const key of keys) hints.put(P, key, recordOf(9, 'v'), nodeAddress(1));
  for (const key of damaged) node!.damage('hints', P, key);
  fixture.run(3_000);
  t.deepEqual(
    keys.filter((key) => hints.read(P, key) === null),
    damaged,
  );
  t.is(node!.scrub.counters.scrubCorruptCount, damaged.length);
});

test('scrub: records for which the node is not a replica are counted but not deleted', (t) => {
  const slow = { maintainCountMax: 1, scrubPeriodMs: 1_000 };
  const fixture = new SyncFixture({ seed: 25, nodeCount: 5, ...slow });
  const stranger = fixture.owners(P, 4)[3]!;
  stranger.put(P, keyOf('stray'), recordOf(1, 'v', 3));
  stranger.put(P, keyOf('own'), recordOf(1, 'v', 4));
  fixture.run(2_500);
  t.is(stranger.scrub.counters.scrubStrayCount, 1);
  for (let ms = 0; ms < 2_000; ms++) {
    fixture.run(1);
    // A partition that is read again out of turn is not counted again.
    if ((stranger.scrub.progress ?? 0) > 0.2) stranger.trees.invalidate(P);
    t.is(stranger.scrub.counters.scrubStrayCount, 1);
  }
  t.true(stranger.scrub.counters.scrubPassCount > 3);
  t.truthy(stranger.read(P, keyOf('stray')));
  t.true(stranger.trees.hasStrays(P));
});

// --- Manual repair -------------------------------------------------------------------------------

test('manual repair syncs with all other replicas and reports the records sent and received', (t) => {
  const fixture = new SyncFixture({ seed: 26, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second, third] = fixture.owners(P);
  first!.remove(P, keyOf('k01'));
  second!.remove(P, keyOf('k02'));
  third!.remove(P, keyOf('k03'));
  fixture.repair(first!, P);
  fixture.run(1_000);
  t.deepEqual(fixture.differences(), []);
  const [reply] = repliesOf(fixture);
  t.is(reply!.status, 'done');
  t.is(reply!.sentCount, 2);
  t.is(reply!.receivedCount, 1);
  t.true(reply!.comparedCount >= 2 * (names.length - 1));
});

test('manual repair in quick mode compares no keys if the Merkle trees match', (t) => {
  const fixture = new SyncFixture({ seed: 36 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  fixture.repair(first!, P, '', 5000, false);
  fixture.run(1000);
  second!.remove(P, keyOf('k17'));
  fixture.repair(first!, P, '', 5000, false);
  fixture.run(1000);
  const [equal, other] = repliesOf(fixture);
  t.like(equal, { status: 'done', comparedCount: 0, sentCount: 0 });
  t.like(other, { status: 'done', sentCount: 1 });
});

test('manual repair in quick mode reports a partial result until the Merkle trees are built', (t) => {
  const fixture = new SyncFixture({ seed: 37, refusal: 1 });
  fixture.postponed = 'scrub';
  fixture.faults = {};
  const [first] = fixture.owners(P);
  fixture.repair(first!, P, '', 5000, false);
  fixture.run(10_000);
  t.is(repliesOf(fixture)[0]!.status, 'partial');
});

test('manual repair finds corruption that the Merkle trees do not reflect', (t) => {
  const fixture = new SyncFixture({ seed: 27, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  first!.rot(P, keyOf('k30'));
  second!.rot(P, keyOf('k31'));
  fixture.repair(first!, P);
  fixture.run(3_000);
  t.deepEqual(fixture.differences(), []);
  t.deepEqual(
    repliesOf(fixture).map(({ status }) => status),
    ['done'],
  );
  for (const node of fixture.nodes) t.deepEqual(node.wrongRanges(8), []);
});

test('manual repair checks N=1 records and reports the corrupt keys', (t) => {
  const fixture = new SyncFixture({ seed: 34, antiEntropyMs: 1_000_000, refusal: 0.3 });
  const [first] = fixture.owners(P);
  for (const name of names) first!.put(P, keyOf(name), recordOf(9, name, 1));
  fixture.run(100);
  for (const name of ['k05', 'k40', 'k59']) first!.rot(P, keyOf(name));
  for (const prefix of ['', keyOf('k4'), keyOf('k1')]) fixture.repair(first!, P, prefix);
  fixture.run(3_000);
  t.deepEqual(
    repliesOf(fixture).map(({ status, damagedKeys }) => [status, damagedKeys]),
    [
      ['damaged', ['k05', 'k40', 'k59'].map(keyOf)],
      ['damaged', [keyOf('k40')]],
      ['done', []],
    ],
  );
});

test('manual repair distinguishes unrecoverable records from unreachable replicas', (t) => {
  const fixture = new SyncFixture({ seed: 35, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second, third] = fixture.owners(P);
  for (const node of fixture.owners(P)) node.rot(P, keyOf('k30'));
  // Only one owner ever had this one.
  second!.put(P, keyOf('sole'), recordOf(9, 'v', 3));
  second!.rot(P, keyOf('sole'));
  first!.remove(P, keyOf('k01'));
  fixture.repair(first!, P);
  fixture.run(3_000);
  t.truthy(first!.read(P, keyOf('k01')));
  fixture.down.add(third!.address);
  fixture.repair(first!, P);
  fixture.run(3_000);
  const lost = ['k30', 'sole'].map(keyOf);
  t.deepEqual(
    repliesOf(fixture).map(({ status, damagedKeys }) => [status, damagedKeys]),
    [
      ['damaged', lost],
      ['partial', lost],
    ],
  );
});

test('manual repair touches only keys with the given prefix', (t) => {
  const fixture = new SyncFixture({ seed: 28, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first] = fixture.owners(P);
  for (const name of ['k09', 'k10', 'k19', 'k20']) first!.remove(P, keyOf(name));
  fixture.repair(first!, P, keyOf('k1'));
  fixture.run(1_000);
  t.deepEqual(distinct(fixture.keysSent()), ['k10', 'k19'].map(keyOf));
  for (const { message } of fixture.sent) {
    if (message.kind !== MessageKind.SyncKeys) continue;
    t.true(message.keys.every((key) => key.startsWith(keyOf('k1'))));
  }
  t.is(repliesOf(fixture)[0]!.status, 'done');
});

test('manual repair skips a down replica and reports a partial result', (t) => {
  const fixture = new SyncFixture({ seed: 29, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first, second] = fixture.owners(P);
  fixture.down.add(second!.address);
  first!.remove(P, keyOf('k01'));
  fixture.repair(first!, P);
  fixture.run(1_000);
  t.truthy(first!.read(P, keyOf('k01')));
  t.is(repliesOf(fixture)[0]!.status, 'partial');
});

test('manual repair returns a partial result at its deadline if it cannot make progress', (t) => {
  const fixture = new SyncFixture({ seed: 30, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first] = fixture.owners(P);
  fixture.repair(first!, P, '', 300);
  fixture.repair(first!, P, '', 700);
  for (const peer of fixture.owners(P).slice(1)) peer.antiEntropy.onSyncRoots = () => {};
  fixture.run(450);
  t.is(fixture.clientInbox.length, 1);
  fixture.run(400);
  t.deepEqual(
    repliesOf(fixture).map(({ status }) => status),
    ['partial', 'partial'],
  );
  t.true(first!.antiEntropy.isIdle);
});

test('backpressure: a node queues 16 manual repairs and rejects further ones', (t) => {
  const fixture = new SyncFixture({ seed: 31, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const [first] = fixture.owners(P);
  for (let count = 0; count < 20; count++) fixture.repair(first!, P);
  fixture.run(3_000);
  const statuses = repliesOf(fixture).map(({ status }) => status);
  t.is(statuses.filter((status) => status === 'overloaded').length, 4);
  t.is(statuses.filter((status) => status === 'done').length, 16);
});

test('manual repair on a non-replica node transfers nothing', (t) => {
  const fixture = new SyncFixture({ seed: 32, nodeCount: 5, antiEntropyMs: 1_000_000 });
  fill(fixture);
  const owners = fixture.owners(P);
  const stranger = fixture.nodes.find((node) => !owners.includes(node))!;
  fixture.repair(stranger, P);
  fixture.run(3_000);
  t.is(repliesOf(fixture)[0]!.status, 'partial');
  t.deepEqual(fixture.keysSent(), []);
});

test('anti-entropy ignores duplicate and outdated responses', (t) => {
  const fixture = new SyncFixture({ seed: 33, repetition: 1 });
  fill(fixture);
  fixture.owners(P)[0]!.remove(P, keyOf('k05'));
  sweepAll(fixture);
  t.true(fixture.isConverged);
  const replies = fixture.sent.filter(
    ({ message }): boolean => message.kind === MessageKind.SyncKeysReply,
  );
  const [node] = fixture.nodes;
  fixture.sent = [];
  for (const reply of replies) fixture.deliver({ ...reply, target: node!.address });
  t.deepEqual(fixture.counts(), {});
});

test('the key range of a prefix contains every key with that prefix', (t) => {
  const keys = [
    '',
    'a',
    'a\x00',
    'a\x01',
    'aa',
    'ab',
    'ab\x00',
    'ab\xff',
    'abc',
    'ac',
    'b',
    '\xff',
  ];
  keys.push('\xff\xff', '\xff\x00', 'a\xff', 'a\xff\xff', 'a\xffb', '`', '`\xff');
  for (const prefix of keys) {
    const { after, through } = intervalOf(prefix);
    const within = keys.filter(
      (key) => (after === null || key > after) && (through === null || key <= through),
    );
    for (const key of keys.filter((key) => key.startsWith(prefix))) {
      t.true(within.includes(key), `${JSON.stringify(prefix)} has ${JSON.stringify(key)}`);
    }
    const others = within.filter((key) => !key.startsWith(prefix));
    t.true(
      others.length <= 1,
      `the range includes at most one key without the prefix: ${JSON.stringify(others)}`,
    );
  }
});
