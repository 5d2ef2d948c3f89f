/** Mutants of direct reads, in which the client compares the replicas of keys or of a range itself. */
import type { Mutant } from '../mutant.ts';

const server = 'actors/request/node-read-server.ts';
const rows = 'lib/core/scan/read-rows.ts';
const compare = 'lib/core/scan/compare-rows.ts';
const counts = 'lib/client/direct-counts.ts';
const nearest = 'lib/client/nearest-quorums.ts';

const plans = 'test/sim/reads/read-plans.test.ts';
const faults = 'test/sim/reads/faults.test.ts';
const listings = 'test/sim/reads/listings.test.ts';
const scope = 'test/sim/reads/fault-scope.test.ts';
const damage = 'test/threads/files/damaged-reads.test.ts';

export const directReadMutants: readonly Mutant[] = [
  {
    id: 'direct-get-ignores-digests',
    bug: 'a batched get returns a stale value from a node that has lost a page write',
    checkers: ['test'],
    changes: [{ file: rows, replace: 'at < DIGEST_BYTES', by: 'false' }],
    test: { file: damage, title: 'map getMany: a lost page write' },
  },
  {
    id: 'direct-page-ignores-digests',
    bug: 'a page returns the record of a replica that has missed an update',
    checkers: ['test'],
    changes: [
      {
        file: compare,
        replace: 'agreedRecord(byNode, readers)',
        by: 'agreedRecord(byNode, readers.slice(0, 1))',
      },
    ],
    test: { file: faults, title: 'bucket page: one replica has missed only an update' },
  },
  {
    id: 'direct-get-trusts-one-absence',
    bug: 'a batched get reports a key as absent because one replica has missed its insert',
    checkers: ['test'],
    changes: [
      {
        file: rows,
        replace: 'if (this.status !== other.status) return false;',
        by: 'if (this.status !== other.status) return true;',
      },
    ],
    test: { file: faults, title: 'bucket getMany: one replica has missed only an insert' },
  },
  {
    id: 'direct-page-trusts-one-absence',
    bug: 'a page omits a key because one replica has missed its insert',
    checkers: ['test'],
    changes: [
      {
        file: compare,
        replace: 'else if (!differing.has(partition))',
        by: 'else if (first.record === null) continue; else if (!differing.has(partition))',
      },
    ],
    test: { file: faults, title: 'map page: one replica has missed only an insert' },
  },
  {
    id: 'direct-page-revives-a-key',
    bug: 'a page returns a key that only one replica lists, because that replica has missed its delete',
    checkers: ['test'],
    changes: [
      { file: compare, replace: 'else record = null;', by: 'else record = suppliedRecord;' },
      {
        file: compare,
        replace: 'const { partition } = first;',
        by: 'const { partition, record: suppliedRecord } = first;',
      },
    ],
    test: { file: faults, title: 'map page: one replica has missed only a delete' },
  },
  {
    id: 'direct-page-passes-a-reply',
    bug: 'a page claims to reach the end of the range although tombstones have filled a reply',
    checkers: ['test'],
    changes: [
      {
        file: server,
        replace: 'listedCount: listed.length,\n      through,',
        by: 'listedCount: listed.length, through: listed.length < range.countMax ? null : through,',
      },
    ],
    test: { file: listings, title: 'bucket: tombstones fill' },
  },
  {
    id: 'direct-page-lists-tombstones',
    bug: 'a page returns the tombstones on which its replicas agree',
    checkers: ['test'],
    changes: [{ file: server, replace: 'if (isTombstone(entry)) continue;', by: '' }],
    test: { file: listings, title: 'bucket: tombstones fill' },
  },
  {
    id: 'direct-page-ends-too-late',
    bug: 'a page extends beyond the last key that its replies cover',
    checkers: ['test'],
    changes: [{ file: compare, replace: 'nearestEnd([...replies.values()], order)', by: 'null' }],
    test: { file: listings, title: 'a direct listing has every key' },
  },
  {
    id: 'direct-page-repeats-keys',
    bug: 'a page keeps the agreed records of a range that a coordinator reads again',
    checkers: ['test'],
    changes: [{ file: compare, replace: 'found.filter(isOutside)', by: 'found' }],
    test: { file: listings, title: 'a direct listing has every key' },
  },
  {
    id: 'direct-page-drops-overflow',
    bug: 'a reply claims to cover the keys whose values did not fit in it',
    checkers: ['test'],
    changes: [{ file: server, replace: 'if (leftBytes <= 0) through = entry.key;', by: '' }],
    test: { file: listings, title: 'bucket: values exceed' },
  },
  {
    id: 'direct-get-ignores-truncation',
    bug: 'a batched get takes the last row of a full reply for the rows of later keys',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/direct-gets.ts',
        replace: 'if (isTruncated) truncated.push(get);',
        by: 'if (isTruncated) this.finish(get, cursors[readers[0]].record, readers[0], endMs);',
      },
    ],
    test: { file: listings, title: 'bucket: values exceed' },
  },
  {
    id: 'direct-get-before-fsync',
    bug: 'a batched get returns a write that a power loss could still undo',
    checkers: ['test'],
    changes: [{ file: server, replace: 'pending.awaitedCommit(partition, key) === 0', by: 'true' }],
    test: { file: faults, title: 'bucket getMany: an update is visible only' },
  },
  {
    id: 'direct-page-before-fsync',
    bug: 'a page shows a delete that a power loss could still undo',
    checkers: ['test'],
    changes: [
      {
        file: server,
        replace: 'pending.lastAwaitedCommit(entries)',
        by: 'pending.lastAwaitedCommit(listed)',
      },
    ],
    test: { file: faults, title: 'page: a delete is visible only' },
  },
  {
    id: 'direct-page-awaits-deferred-fsync',
    bug: 'a page waits for the deferred fsync of the third replica instead of starting it',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/protocol/send-rules.ts',
        replace: 'function isDeferrable(message: Message): boolean {',
        by: 'function isDeferrable(message: Message): boolean { if (message.kind === MessageKind.NodeReadReply) return true;',
      },
    ],
    test: { file: faults, title: 'map page: the third replica has deferred' },
  },
  {
    id: 'direct-get-ignores-loss',
    bug: 'nodes that have lost data count toward the quorum of a batched get',
    checkers: ['test'],
    changes: [{ file: server, replace: 'metadata.isBehindAt(partition, key)', by: 'false' }],
    test: { file: faults, title: 'map getMany: a stale node and one that was' },
  },
  {
    id: 'direct-page-ignores-loss',
    bug: 'nodes that have lost data count toward the quorum of a page',
    checkers: ['test'],
    changes: [
      { file: server, replace: 'metadata.isBehindIn({ partition, from, to })', by: 'false' },
    ],
    test: { file: faults, title: 'map page: a stale node and one that was' },
  },
  {
    id: 'direct-read-of-another-ring',
    bug: 'a node serves a client whose quorum is too small for the current ring',
    checkers: ['test'],
    changes: [
      { file: server, replace: 'ringEpoch !== ring.current.settled.epoch', by: 'false' },
      {
        file: 'actors/replica/read-cache-publisher.ts',
        replace: 'gate.isSettledAt(self, ringEpoch)',
        by: 'true',
      },
    ],
    test: { file: faults, title: 'map page: the ring changes' },
  },
  {
    id: 'direct-page-ignores-silence',
    bug: 'a page treats the partitions of nodes that have not replied as empty',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/direct-ranges.ts',
        replace: '?.declined ?? partitions',
        by: '?.declined ?? (replies.size > 0 ? partitions : [])',
      },
    ],
    test: { file: faults, title: 'map page: two nodes are restarted' },
  },
  {
    id: 'direct-read-awaits-silent-node',
    bug: 'a read keeps waiting for a node that has stopped responding',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/read-exchanges.ts',
        replace: 'mustEnd || isSilent',
        by: 'ageMs > 2000',
      },
    ],
    test: { file: faults, title: 'bucket page: a pause of a node' },
  },
  {
    id: 'read-plan-outlives-the-gate',
    bug: 'a cached plan bypasses a hint that was stored after it was made',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/read-plans.ts',
        replace: 'gateVersion !== this.gateVersion',
        by: 'false',
      },
    ],
    test: { file: scope, title: 'getMany: a hint' },
  },
  {
    id: 'read-plans-a-large-ring',
    bug: 'a read of a few keys plans every partition of a large ring',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/read-plans.ts',
        replace: 'partitionCount > SHARED_PARTITION_COUNT_MAX',
        by: 'false',
      },
    ],
    test: { file: 'test/sim/reads/costs.test.ts', title: 'in a large ring' },
  },
  {
    id: 'link-fault-stops-all-direct-reads',
    bug: 'a fault on one link sends the reads of all partitions to coordinators',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/read-shortcuts.ts',
        replace: 'this.areLinksIntact(health.upOf(owners))',
        by: 'false',
      },
    ],
    test: { file: scope, title: 'page: a slow link' },
  },
  {
    id: 'direct-read-hides-link-faults',
    bug: 'injected link faults do not affect the reads of another process',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/read-cache-publisher.ts',
        replace: 'gate.hasInjectedFaults || ',
        by: '',
      },
    ],
    test: { file: 'test/unit/client/direct-pages.test.ts', title: 'a client in another process' },
  },
  {
    id: 'direct-page-omits-a-hidden-row',
    bug: 'a page omits its first or last key, because a corrupt file hides the only row',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/verified-page.ts',
        replace: '!isComplete(run, range, rows, start > 0, !hasNext && !isCut)',
        by: 'false',
      },
    ],
    test: { file: damage, title: 'map page: a hidden first or last row fails' },
  },
  {
    id: 'listed-value-read-sloppily',
    bug: 'a page reads a large value from fallback nodes, which do not have it, and omits its key',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/scans/scan.ts',
        replace: "key, 'quorum', settings)",
        by: "key, 'quorum', { ...given, replication: { ...given.replication, strict: false } })",
      },
    ],
    test: { file: faults, title: 'instead of omitting a large value' },
  },
  {
    id: 'scan-trusts-outdated-expiry',
    bug: 'a scan omits an item whose TTL was extended after its page was fetched',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/scans/scan.ts',
        replace: 'if (!reader.mayHoldRecords) {',
        by: '{',
      },
    ],
    test: { file: 'test/sim/slow-listings.test.ts', title: 'a scan of a bucket' },
  },
  {
    id: 'direct-count-ignores-digests',
    bug: 'a direct count accepts replicas that have as many keys, but different ones',
    checkers: ['test'],
    changes: [{ file: counts, replace: ' && isEqualDigest(sum, first)', by: '' }],
    test: { file: plans, title: 'a replica has other keys' },
  },
  {
    id: 'direct-count-trusts-racing-reply',
    bug: 'a direct count includes a group that was written while its requests were in flight',
    checkers: ['test'],
    changes: [{ file: counts, replace: 'written.has(id)', by: 'false' }],
    test: { file: plans, title: 'while its requests are in flight' },
  },
  {
    id: 'direct-read-hides-zone-latency',
    bug: 'a direct read does not wait for the round trip between zones',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/read-delays.ts',
        replace: 'delayMs === 0 || this.isClosed',
        by: 'true',
      },
    ],
    test: { file: plans, title: 'one round trip on 9 nodes' },
  },
  {
    id: 'direct-read-hides-slow-link',
    bug: 'a read with a location bypasses the faults of its links',
    checkers: ['test'],
    changes: [{ file: nearest, replace: ' || this.wouldHideFault(origins, up)', by: '' }],
    test: { file: plans, title: 'the faults of its location' },
  },
  {
    id: 'direct-read-crosses-partition',
    bug: 'a read with a location asks the nodes that a network partition has cut off',
    checkers: ['test'],
    changes: [{ file: nearest, replace: 'locations.links.reachedFrom(origin, up)', by: 'up' }],
    test: { file: plans, title: 'the faults of its location' },
  },
  {
    id: 'direct-read-hides-stalled-location',
    bug: 'a read succeeds although the node at its location does not respond',
    checkers: ['test'],
    changes: [
      { file: 'lib/client/read-exchanges.ts', replace: 'replies.has(entry) ?', by: 'true ?' },
    ],
    test: { file: plans, title: 'a stalled location' },
  },
];
