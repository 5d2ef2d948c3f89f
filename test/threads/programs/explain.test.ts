/** `explain`, on real threads: what it concludes from recorded requests, and what it admits that it does not know. */
import test, { type ExecutionContext } from 'ava';
import { RequestLog } from '../../../lib/client/request-log.ts';
import { conclusionsOf } from '../../../lib/cluster/history/conclusions.ts';
import { type PastRequest, RequestHistory } from '../../../lib/cluster/history/request-history.ts';
import { Cluster, type ClusterOptions, string } from '../../../lib/index.ts';
import { explainKey, recordRequests } from '../../../lib/local-cluster/history/explain-key.ts';
import { missingRecordsOf } from '../../../lib/local-cluster/history/missing-records.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';

async function open(t: ExecutionContext, options: ClusterOptions = {}) {
  const cluster = await Cluster.open({ nodes: 3, threads: 1, ...options });
  t.teardown(() => cluster.close());
  await recordRequests(cluster);
  const explain = (key = 'k', kind: 'map' | 'bucket' = 'bucket') =>
    explainKey(cluster, { kind, name: 'b', key });
  const said = async (...args: Parameters<typeof explain>) => {
    const { conclusions, notes } = await explain(...args);
    return [...conclusions.map(({ text }) => text), ...notes].join('\n');
  };
  const at = (location?: string, own = {}) =>
    cluster.bucket('b', { codec: string, location, ...own });
  return { cluster, explain, said, at };
}

test.serial(
  'a stale read is explained by its quorum and its fault, and a current one is not',
  async (t) => {
    const { cluster, said, at } = await open(t);
    await at().put('k', 'old', { w: 3 });
    await cluster.network.partition([['a']]);
    await at('b').set('k', 'new');
    await at('b').get('k', { r: 1 });
    t.regex(await said(), /^The recorded requests show no stale read/);
    t.is((await at('a').get('k', { r: 1 })).value, 'old');
    t.regex(
      await said(),
      /^Read 5 missed write 3: R was 1, and node a was isolated\. The read used node a\./,
    );
    await at('b').delete('k');
    await at('a').get('k', { r: 1 });
    t.regex(await said(), /Read 8 missed write 7/, 'a missed delete');
  },
);

test.serial(
  'deleted and expired values are no stale reads, even after the nodes have removed them',
  async (t) => {
    const background = { collectMs: 10, antiEntropyMs: 20 };
    const { cluster, said, at } = await open(t, { background });
    await at().set('k', 'one');
    await at().set('k', 'two', { ttlMs: 1 });
    await at().set('gone', 'one');
    await at().delete('gone');
    // The nodes keep an expired value for a minute, to allow for clock skew.
    for (const node of ['a', 'b', 'c']) await cluster.node(node).skewClock(120_000);
    for (const key of ['k', 'gone']) {
      await askUntil(async () =>
        (await cluster.replicas(at(), key)).every(({ state }) => state === 'missing'),
      );
      await at().get(key);
      t.regex(await said(key), /^The recorded requests show no stale read/);
    }
  },
);

test.serial('siblings name their writes, and hints show their delivery', async (t) => {
  const { cluster, explain, said, at } = await open(t, { nodes: 5 });
  const [, owner] = cluster.preferenceList(at(), 'k');
  await cluster.node(owner!).kill();
  await at().put('k', 'book');
  await at().put('k', 'pen', { w: 3 });
  await at().put('k', 'both', { context: (await at().get('k')).context, w: 3 });
  t.regex(
    await said(),
    /^Read 3 returned 2 siblings.*write 1 and write 2 were concurrent.*Write 2 had an empty context, or none\. Write 4 replaced them with "both"/,
  );
  await cluster.node(owner!).restart();
  await askUntil(async () =>
    (await explain()).requests.some(({ path }) => path.includes(`hint delivered to ${owner}`)),
  );
});

test.serial(
  'stored siblings are explained once, whether or not a read has returned them',
  async (t) => {
    const { cluster, said, at } = await open(t, { requestTimeoutMs: 60_000 });
    const [first, second] = cluster.preferenceList(at(), 'k');
    await cluster.network.partition([[first!]]);
    await at().put('k', 'book', { coordinator: first, w: 1 });
    await at().put('k', 'pen', { coordinator: second, w: 1 });
    const concurrent = /^The key has 2 siblings, .*: write 1 and write 2 were concurrent[^\n]*$/;
    t.regex(await said(), concurrent, 'no single replica has both');
    await cluster.network.heal();
    await cluster.repair();
    t.regex(await said(), concurrent);
    const { context } = await at().get('k', { r: 3 });
    t.regex(await said(), /^Read 3 returned 2 siblings[^\n]*$/);
    await at().put('k', 'ink'.repeat(100), { w: 3 });
    t.regex(
      await said(),
      /^The key has 3 siblings, .*"(ink)+….*write 1.*write 2.*write 4 were concurrent/,
    );
    await at().delete('k', { context, w: 3 });
    t.notRegex(await said(), /The key has/, 'a tombstone is no sibling');
  },
);

test.serial('stored siblings whose writes were not recorded are reported as such', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  const bucket = cluster.bucket('b', { codec: string });
  const explain = async () =>
    (await explainKey(cluster, { kind: 'bucket', name: 'b', key: 'k' })).conclusions.map(
      ({ text }) => text,
    );
  for (const value of ['book', 'pen']) await bucket.put('k', value, { coordinator: 'a' });
  const unrecorded = /The writes of "\w+" and "\w+" were not recorded/;
  t.regex(String(await explain()), unrecorded, 'nothing is being recorded');
  await using _ = await recordRequests(cluster);
  t.regex(String(await explain()), unrecorded, 'the key has no recorded request');
  await bucket.put('k', 'ink');
  t.regex(
    String(await explain()),
    /^The key has 3 siblings.* concurrently, among others by write 1\. The writes of/,
  );
});

test.serial(
  'a plain overwrite loses nothing to last-writer-wins, even on slow links',
  async (t) => {
    const { cluster, said, at } = await open(t);
    const own = { lastWriterWins: true };
    await cluster.network.link('c', 'a').set({ latencyMs: 5 });
    await at('a', own).put('k', 'one', { w: 3 });
    await at('b', own).put('k', 'two', { w: 3 });
    t.regex(await said(), /^The recorded requests show no/);
  },
);

test.serial(
  'a write with an unknown outcome stays unknown until a node or a read shows its value',
  async (t) => {
    const { cluster, said, at } = await open(t);
    await cluster.network.partition([['a'], ['b']]);
    await t.throwsAsync(at().put('k', 'tea', { timeoutMs: 300, coordinator: 'a' }));
    await askUntil(async () => (await said()).includes('but a node stores its value'));
    await cluster.node('a').kill();
    t.regex(
      await said(),
      /^Write 1 failed while the network was split into a \| b \| c\..* It is unknown whether it was applied/,
    );
    await cluster.node('a').restart();
    await at().put('k', 'milk', { w: 1, coordinator: 'b' });
    t.regex(await said(), /^The key has 2 siblings, .*: write 1 and write 2 were concurrent/);
    await cluster.network.heal();
    await askUntil(
      async () =>
        (
          await at()
            .get('k', { r: 3 })
            .catch(() => null)
        )?.siblings.includes('tea') === true,
    );
    t.regex(await said(), /Its outcome was unknown to the caller, but read \d+ returned its value/);
  },
);

test.serial("a map's requests have versions, and a rejected one is explained", async (t) => {
  const { cluster, explain, said } = await open(t);
  const version = await cluster.map('b').set('k', { n: 1 });
  await cluster.network.partition([['a']]);
  await t.throwsAsync(cluster.map('b', { location: 'a' }).set('k', 2));
  t.true(
    (await explain('k', 'map')).requests.some(
      ({ result }) => result === `{"n":1} (version ${version})`,
    ),
  );
  t.regex(
    await said('k', 'map'),
    /^Write \d failed while node a was isolated\..* It was not applied\.$/,
  );
});

test.serial('a map call that times out is explained, and so is its later write', async (t) => {
  const { cluster, said } = await open(t);
  await cluster.map('b').set('k', 1);
  await Promise.all(cluster.nodeIds.map((id) => cluster.node(id).slowDisk(10_000)));
  await t.throwsAsync(cluster.map('b').set('k', 4711, { timeoutMs: 500 }));
  t.regex(await said('k', 'map'), /failed while nodes a, b, c were slowed .*unknown whether/);
  await Promise.all(cluster.nodeIds.map((id) => cluster.node(id).slowDisk(0)));
  t.is(await cluster.map('b').get('k'), 4711);
  t.regex(await said('k', 'map'), /unknown to the caller, but \w+ \d later \w+ the value 4711/);
});

test('the history says that it has dropped requests, and for which bucket', (t) => {
  const history = new RequestHistory({ perKeyMax: 50, countMax: 100 });
  const options = { isTraced: false, perSecondMax: 4 };
  const time = { nowMs: 0, wallMs: 0 };
  const log = new RequestLog(time, options, (one) => history.add(one));
  const notesOf = (key: string) => missingRecordsOf(history.of(key as never), 'bucket', []).join();
  for (const key of ['\x01bx', '\x01by']) log.addCached(key as never, {});
  t.is(notesOf('\x01bk'), '');
  log.addCached('\x01bk' as never, {});
  t.regex(notesOf('\x01bk'), /^The history is incomplete: it dropped some reads of this bucket/);
  t.is(notesOf('\x01ck'), '');
});

test.serial('a value whose write preceded the recording is reported as such', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('k', 'one');
  await using _ = await recordRequests(cluster);
  await bucket.get('k');
  const { notes } = await explainKey(cluster, { kind: 'bucket', name: 'b', key: 'k' });
  t.is(notes.at(-1), 'The write whose value read 1 returned is not recorded.');
});

test.serial(
  'the history is bounded, says what it lacks, and is off unless a tool asks for it',
  async (t) => {
    await using plain = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
    const wanted = { kind: 'bucket', name: 'b', key: 'k' } as const;
    const bucket = plain.bucket('b', { codec: string });
    await bucket.put('k', 'one');
    t.regex((await explainKey(plain, wanted)).notes[0]!, /has not recorded any requests/);
    {
      await using _ = await recordRequests(plain);
      for (let count = 0; count < 60; count++) await bucket.get('k');
    }
    await bucket.get('k');
    t.regex(
      (await explainKey(plain, wanted)).notes.join(),
      /Only requests 11 to 60 are still recorded/,
    );
  },
);

test('the history forgets the keys that were used least recently', (t) => {
  const history = new RequestHistory({ perKeyMax: 2, countMax: 10 });
  for (const key of 'aaabcdefgabhi') history.add({ key, traceId: null, endMs: 1 } as never);
  t.is([...history.byKey.keys()].join(''), 'fgabhi');
  t.regex(missingRecordsOf(history.of('c' as never), 'map', []).join(), /has discarded/);
});

function requestOf(number: number, atMs: number, fields: Partial<PastRequest>): PastRequest {
  const quorum = { n: 3, size: 2, isStrict: false, zone: null };
  const empty = {
    messages: [],
    replies: [],
    replicas: [],
    responder: null,
    vector: [],
    seen: [],
    siblings: [],
    error: null,
    coordinator: null,
  };
  return {
    ...empty,
    key: '\x01bk',
    number,
    startMs: atMs,
    endMs: atMs + 5,
    quorum,
    ...fields,
  } as PastRequest;
}

const writeOf = (actor: number) =>
  ({
    type: 'write',
    lastWriterWins: true,
    siblings: [{ actor, counter: 7, value: Uint8Array.of(49), expiresMs: Infinity }],
  }) as never;
const textOf = (...requests: PastRequest[]) =>
  conclusionsOf({ requests, faults: [], nameOf: String })
    .map(({ text }) => text)
    .join();

test('a value that is gone long after its write has an unknown cause, because the history can lack a delete', (t) => {
  const text = textOf(requestOf(1, 0, writeOf(1)), requestOf(2, 20_000, { type: 'read' }));
  t.regex(text, /^Read 2 missed write 1\. The cause is unknown.* A delete that was not recorded/);
});

test('of two concurrent writes with the same timestamp, one is lost', (t) => {
  t.regex(
    textOf(requestOf(1, 0, writeOf(2)), requestOf(2, 1, writeOf(1))),
    /^Write 2 was lost to last-writer-wins: write 1 /,
  );
});
