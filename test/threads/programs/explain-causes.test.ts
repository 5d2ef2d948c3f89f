/**
 * `explain` names a planted cause, and none of the unrelated faults that are active at the same time. Each situation
 * uses a key whose replica nodes are A, B and C, in a cluster that also has the nodes X, Y and Z.
 */
import test from 'ava';
import { Cluster, type ClusterOptions, string } from '../../../lib/index.ts';
import { explainKey, recordRequests } from '../../../lib/local-cluster/history/explain-key.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';

/** The nodes neither give up on each other nor repair each other, however slowly the machine runs a test. */
const background = { downMs: 600_000, antiEntropyMs: 600_000, handoffMs: 600_000 };
const LONG_MS = 600_000;
const SHORT = { timeoutMs: 400 };

/** The unrelated faults of every situation, as `explain` would describe them. */
const UNRELATED =
  /\bZ\b.* down|\bZ\b.* wiped|by 1 ms per fsync|7 ms ahead|duplication|latencyMs=3\b/;

async function open(kind: 'map' | 'bucket', options: ClusterOptions) {
  const cluster = await Cluster.open({ nodes: 6, threads: 1, background, ...options });
  const [bucket, map] = [cluster.bucket('b'), cluster.map<number>('b')];
  const ids = cluster.preferenceList(kind === 'map' ? map : bucket, 'k', 6);
  const [A, B, C, X, Y, Z] = ids as [string, string, string, string, string, string];
  const { network } = cluster;
  await recordRequests(cluster);
  // This write precedes the faults, because a quorum can finish before the slow disk of A has synced it.
  if (kind === 'map') await map.set('k', 1);
  await cluster.node(Z).wipe();
  await cluster.node(A).slowDisk(1);
  await cluster.node(Y).skewClock(7);
  await network.link(X, Y).set({ latencyMs: 3 });
  await network.link(Y, X).set({ duplication: 0.1 });
  const at = (location: string, own = {}) =>
    cluster.bucket('b', { codec: string, location, replication: { r: 1, w: 1 }, ...own });
  const strictAt = (location: string) => at(location, { replication: { strict: true } });
  const lastAt = (location: string) => at(location, { lastWriterWins: true });
  const node = (id: string) => cluster.node(id);
  return { cluster, network, map, ids, A, B, C, X, Y, at, strictAt, lastAt, node };
}

type Stage = Awaited<ReturnType<typeof open>>;

interface Situation {
  readonly kind?: 'map';
  readonly options?: ClusterOptions;
  plant(stage: Stage): Promise<unknown>;
  readonly says: RegExp;
  /** A fault that is active and close to the key, but is not the cause. */
  readonly omits?: RegExp;
}

const fails = (call: Promise<unknown>) =>
  call.then(
    () => Promise.reject(new Error('The call has succeeded.')),
    () => {},
  );

/** Writes at A while a fault is active, and reads at B. */
const staleAfter =
  (inject: (stage: Stage) => Promise<unknown>) =>
  async (stage: Stage): Promise<void> => {
    await inject(stage);
    await stage.at(stage.A).put('k', 'new');
    await stage.at(stage.B).get('k');
  };

const situations: Record<string, Situation> = {
  'a stale read in a partition': {
    plant: staleAfter(({ network, B }) => network.partition([[B]])),
    says: /^Read 2 missed write 1: R was 1, and node B was isolated\./,
  },
  'a stale read behind a slow link': {
    plant: staleAfter(async ({ network, A, B, C }) => {
      await network.link(A, B).set({ latencyMs: LONG_MS });
      await network.link(A, C).set({ loss: 1 });
    }),
    says: /link A>B was set to latencyMs=600000\..* still in flight/,
    omits: /loss/,
  },
  'a stale read behind a lossy link': {
    plant: staleAfter(async ({ network, node, A, B, C }) => {
      await network.link(A, B).set({ loss: 0.999999 });
      await node(C).kill();
    }),
    says: /link A>B was set to loss=0.999999\..* from A to B was dropped/,
    omits: /down/,
  },
  'a stale read behind a message rule': {
    plant: staleAfter(async ({ network, B, X }) => {
      await network.rule('other', { to: [X] }, { type: 'drop' });
      await network.rule('deaf', { to: [B], kinds: ['ReplicaPut'] }, { type: 'drop' });
    }),
    says: /message rule deaf was active/,
    omits: /other/,
  },
  'a stale read on a node that was down': {
    async plant({ network, node, at, A, B }) {
      await node(B).kill();
      await at(A).put('k', 'new');
      await network.rule('quiet', { to: [B] }, { type: 'hold' });
      await node(B).restart();
      await at(B).get('k');
    },
    says: /^Read 2 missed write 1: R was 1, and node B was down\./,
  },
  'a stale read on a wiped node': {
    async plant({ network, node, at, A, B }) {
      await at(A).put('k', 'new', { w: 3 });
      await node(B).wipe();
      await network.partition([[B]]);
      await node(B).restart();
      await at(B).get('k');
    },
    says: /^Read 2 missed write 1: node B was wiped\..* had stored the write/,
    omits: /sloppy|fallback|R was/,
  },
  'a stale read on a node that was repaired and then wiped': {
    async plant({ cluster, network, node, strictAt, at, A, B }) {
      await network.partition([[B]]);
      await strictAt(A).put('k', 'new');
      await network.heal();
      await cluster.repair();
      await node(B).wipe();
      await network.partition([[B]]);
      await node(B).restart();
      await at(B).get('k');
    },
    // The second isolation is named too if it has dropped a message of the read.
    says: /^Read 2 missed write 1: (node B was isolated, and )?node B was wiped\..* unknown whether .* anti-entropy is not recorded\.$/,
    omits: /had not reached/,
  },
  'a stale read on a fallback node': {
    async plant({ network, at, A, X }) {
      await at(A).put('k', 'new', { w: 3 });
      await network.partition([[X]]);
      await at(X).get('k');
    },
    says: /a fallback node counted toward its quorum, and node X was isolated\./,
  },
  'siblings of writes without a context': {
    async plant({ node, at, A, B, C }) {
      await node(C).kill();
      await at(A).put('k', 'one', { w: 3 });
      await at(B).put('k', 'two', { w: 3 });
      await at(A).get('k');
    },
    says: /2 siblings.* Write 2 had an empty context, or none\.$/,
    omits: /down/,
  },
  'siblings of writes that share a read': {
    async plant({ node, at, A, C }) {
      await at(A).put('k', 'old', { w: 3 });
      await node(C).kill();
      const { context } = await at(A).get('k');
      for (const value of ['one', 'two']) await at(A).put('k', value, { context });
      await at(A).get('k');
    },
    says: /Write 4 had the context of read 2, which started before write 3 was acknowledged\.$/,
    omits: /down/,
  },
  'siblings from a partition': {
    async plant({ network, at, A, B }) {
      await at(A).put('k', 'old', { w: 3 });
      await network.partition([[B]]);
      for (const side of [A, B]) await at(side).set('k', side);
      await network.heal();
      await askUntil(async () => (await at(A).get('k', { r: 3 })).siblings.length === 2);
    },
    says: /2 siblings.* Write 5 had the context that read 4 had returned\..*node B was isolated/,
  },
  'last-writer-wins in a partition': {
    async plant({ network, node, lastAt, A, B, C }) {
      await node(C).skewClock(-60_000);
      await network.partition([[B]]);
      await lastAt(A).put('k', 'one');
      await node(B).skewClock(100);
      await lastAt(B).put('k', 'two');
    },
    says: /^Write 1 was lost to last-writer-wins.* because node B was isolated\.$/,
    omits: /true time/,
  },
  'last-writer-wins with a fast clock': {
    async plant({ network, node, lastAt, A, B, C }) {
      await node(A).skewClock(LONG_MS);
      await node(C).skewClock(-60_000);
      await network.partition([[A]]);
      await lastAt(A).put('k', 'early');
      await lastAt(B).put('k', 'late');
    },
    says: /^Write 2 was lost.* finished earlier\..* the clock of node A was 600000 ms ahead/,
    omits: /behind/,
  },
  'last-writer-wins with a slow clock': {
    async plant({ network, node, lastAt, A, B, C }) {
      await network.partition([[B]]);
      await node(B).skewClock(-LONG_MS);
      await node(C).skewClock(50);
      await lastAt(A).put('k', 'early');
      await lastAt(B).put('k', 'late');
    },
    says: /^Write 2 was lost.* too low, because the clock of node B was 600000 ms behind/,
    omits: /ahead/,
  },
  'a write to replicas that are down': {
    async plant({ node, strictAt, A, B, C }) {
      for (const id of [B, C]) await node(id).kill();
      await fails(strictAt(A).put('k', 'new', SHORT));
    },
    says: /^Write 1 failed while nodes [BC], [BC] were down\./,
  },
  'a write to frozen replicas': {
    async plant({ node, strictAt, A, B, C, X }) {
      for (const id of [B, C, X]) await node(id).pause();
      await fails(strictAt(A).put('k', 'new', SHORT));
    },
    says: /^Write 1 failed while nodes [BC], [BC] were frozen\..* node stores its value/,
  },
  'a write to slow disks': {
    async plant({ node, strictAt, A, B, C, X }) {
      for (const id of [B, C, X]) await node(id).slowDisk(5000);
      await fails(strictAt(A).put('k', 'new', SHORT));
    },
    says: /^Write 1 failed while nodes [BC], [BC] were slowed by 5000 ms per fsync\./,
  },
  'a write whose timeout the disks and the links use up together': {
    async plant({ network, node, strictAt, A, B, C }) {
      for (const id of [B, C]) {
        await node(id).slowDisk(600);
        await network.link(id, A).set({ latencyMs: 1000 });
      }
      await fails(strictAt(A).put('k', 'new', { timeoutMs: 1500 }));
    },
    says: /^Write 1 failed while nodes [BC], [BC] were slowed by 600 ms per fsync, and links .* after node [BC] had taken \d+ ms to reply/,
  },
  'a write whose timeout the two directions of a link use up together': {
    async plant({ network, strictAt, A, B, C }) {
      for (const id of [B, C]) {
        await network.link(A, id).set({ latencyMs: 500 });
        await network.link(id, A).set({ latencyMs: 600 });
      }
      await fails(strictAt(A).put('k', 'new', { timeoutMs: 1000 }));
    },
    says: /^Write 1 failed while links A>[BC], A>[BC] were set to latencyMs=500, and links .*=600\./,
  },
  'a write over slow links from a coordinator whose slow disk has synced in time': {
    async plant({ network, node, strictAt, A, B, C }) {
      await node(A).slowDisk(550);
      for (const id of [B, C]) await network.link(A, id).set({ latencyMs: LONG_MS });
      await fails(strictAt(A).put('k', 'new', { timeoutMs: 1000 }));
    },
    says: /^Write 1 failed while links A>[BC], A>[BC] were set to latencyMs=600000\./,
    omits: /fsync|had not replied/,
  },
  'a write at a coordinator with a slow disk': {
    async plant({ node, strictAt, A }) {
      await node(A).slowDisk(3000);
      await fails(strictAt(A).put('k', 'new', { ...SHORT, w: 3 }));
    },
    says: /^Write 1 failed while node A was slowed by 3000 ms per fsync\./,
  },
  'a read over slow links from a coordinator with a slow disk': {
    async plant({ network, node, strictAt, A, B, C }) {
      await node(A).slowDisk(1000);
      for (const id of [B, C]) await network.link(A, id).set({ latencyMs: LONG_MS });
      await fails(strictAt(A).get('k', SHORT));
    },
    says: /^Read 1 failed while links A>[BC], A>[BC] were set to latencyMs=600000\./,
    omits: /fsync|had not replied/,
  },
  'a write whose replies are lost': {
    async plant({ network, strictAt, A, B, C }) {
      await network.rule('mute', { kinds: ['ReplicaPutReply'] }, { type: 'drop' });
      await network.link(B, C).set({ loss: 1 });
      await fails(strictAt(A).put('k', 'new', SHORT));
      await strictAt(A).get('k');
    },
    says: /rule mute was active\..* reply from [BC] to A was dropped.* read 2 returned its value/,
    omits: /loss/,
  },
  'a read at a frozen coordinator': {
    async plant({ node, strictAt, A, C }) {
      await node(C).kill();
      await node(A).pause();
      await fails(strictAt(A).get('k', SHORT));
    },
    says: /^Read 1 failed while node A was frozen\./,
    omits: /down/,
  },
  'a read at a location that is down': {
    async plant({ node, at, A, C }) {
      for (const id of [A, C]) await node(id).kill();
      await fails(at(A).get('k', SHORT));
    },
    says: /^Read 1 failed while node A was down\./,
  },
  'a read over slow links': {
    async plant({ network, strictAt, A, B, C }) {
      for (const id of [B, C]) await network.link(id, A).set({ latencyMs: LONG_MS });
      await network.link(A, B).set({ latencyMs: 3 });
      await fails(strictAt(A).get('k', SHORT));
    },
    says: /^Read 1 failed while links [BC]>A, [BC]>A were set to latencyMs=600000\./,
  },
  'a read whose timeout is shorter than the latency between zones': {
    options: { zones: 3, zoneLatencyMs: 250 },
    plant: ({ strictAt, A }) => fails(strictAt(A).get('k', SHORT)),
    says: /^Read 1 failed\..* still in flight, with a latency of 250 ms/,
  },
  'a write that exceeds the limit of siblings': {
    options: { limits: { siblingCountMax: 2 } },
    async plant({ node, at, A, C }) {
      await node(C).kill();
      for (const value of ['one', 'two']) await at(A).put('k', value);
      await fails(at(A).put('k', 'three'));
    },
    says: /^Write 3 failed\. The key already has the maximum number of siblings/,
    omits: /down|unknown/,
  },
  'a map call on replicas that are down': {
    kind: 'map',
    async plant({ node, map, B, C }) {
      for (const id of [B, C]) await node(id).kill();
      await fails(map.set('k', 2, SHORT));
    },
    says: /^Write \d failed while nodes [BC], [BC] were down\./,
  },
  'a map call on frozen replicas': {
    kind: 'map',
    async plant({ node, map, B, C, X }) {
      for (const id of [B, C, X]) await node(id).pause();
      await fails(map.update('k', () => 2, SHORT));
    },
    says: /^Write \d failed while nodes [BC], [BC] were frozen\./,
  },
  'a map call over lossy links': {
    kind: 'map',
    async plant({ network, map }) {
      await network.setDefault({ loss: 0.999999 });
      await fails(map.set('k', 2, SHORT));
    },
    says: /^Write \d failed while the network was set to loss=0.999999\..* unknown whether/,
  },
  'a map call from the minority side': {
    kind: 'map',
    async plant({ cluster, network, A }) {
      await network.partition([[A]]);
      await fails(cluster.map('b', { location: A }).set('k', 2, SHORT));
    },
    says: /^Write \d failed while node A was isolated\..* It was not applied\.$/,
  },
};

for (const [title, situation] of Object.entries(situations)) {
  test.serial(`explain names the cause of ${title}`, async (t) => {
    const { kind = 'bucket', options = {}, plant, says, omits = UNRELATED } = situation;
    const stage = await open(kind, options);
    t.teardown(() => stage.cluster.close());
    await plant(stage);
    const { conclusions, requests } = await explainKey(stage.cluster, {
      kind,
      name: 'b',
      key: 'k',
    });
    // The article "a" is also the ID of a node.
    const withRoles = (text: string): string =>
      text.replace(/\b[a-f]\b(?! (fault|fallback|context|latency|majority|\w+ quorum)\b)/g, (id) =>
        'ABCXYZ'.charAt(stage.ids.indexOf(id)),
      );
    const said = withRoles(conclusions.at(-1)?.text ?? '');
    t.regex(said, says);
    t.notRegex(said, omits);
    t.notRegex(said, UNRELATED);
    t.notRegex(withRoles(requests.map(({ faults }) => faults).join('\n')), UNRELATED);
  });
}
