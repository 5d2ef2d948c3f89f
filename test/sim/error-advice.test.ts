/** Tests that the advice of an error fits its cause, and does not lead a user to destroy data. */
import test from 'ava';
import type { Client } from '../../lib/client/client.ts';
import type { ClusterEnvironment } from '../../lib/cluster/cluster.ts';
import { nodeAddress } from '../../lib/core/base/address.ts';
import { adviceOf, messageOf, RingletError } from '../../lib/core/errors.ts';
import { MapFormat } from '../../lib/maps/api/format/map-format.ts';
import { NodeReads } from '../../lib/maps/api/reads/node-reads.ts';
import { openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';

/** Starts a sequencer as after a crash, and returns the causes of its warnings within a minute. */
async function warningsAfterCrash(
  disturb: (cluster: SimulatedCluster, client: Client) => void,
): Promise<string[]> {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, partitions: 8 });
  await cluster.settle(cluster.map('m').set('tea', 1));
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  disturb(cluster, own.client as Client);
  const warnings: string[] = [];
  const time = Object.create(cluster, {
    onKeepsFailing: { value: (...[, , cause]: unknown[]) => warnings.push(messageOf(cause)) },
  });
  const items = openItems({ ...own, time });
  await cluster.settle(items.ready(new NodeReads({ ...own, items }).settings));
  await cluster.run(60_000);
  return warnings;
}

/** Makes the repair of a partition end with a status or an error, unless `outcomeOf` returns `null`. */
function failRepairs(
  client: Client,
  outcomeOf: (partition: number) => 'partial' | 'overloaded' | RingletError | null,
): void {
  const { startRepair } = client;
  const failing: Client['startRepair'] = (repair, onDone, onFailed) => {
    const failures = repair.partitions.map(outcomeOf);
    const failure = failures.find((each) => each !== null);
    if (failure instanceof RingletError) return onFailed(failure);
    startRepair(
      repair,
      (result) => {
        const outcomes = result.outcomes.map((outcome, index) =>
          failures[index] === null ? outcome : 'partial',
        );
        onDone({ ...result, status: failure ?? result.status, outcomes });
      },
      onFailed,
    );
  };
  Object.assign(client, { startRepair: failing });
}

test('the warning about in-doubt writes advises a restart if a node is down', async (t) => {
  const [warning = ''] = await warningsAfterCrash((cluster) => cluster.node('c').kill());
  t.regex(warning, /a replica node is down or does not respond.*Restart/s);
});

const timeout = new RingletError('RINGLET_TIMEOUT', 'repair(): timed out', { advice: 'Wait.' });

for (const [outcome, message] of [
  ['partial', /all replica nodes respond/],
  ['overloaded', /a replica node is overloaded/],
  [timeout, /timed out.*Wait\./s],
] as const) {
  test(`the warning about in-doubt writes reports the cause if no node is down: ${message.source}`, async (t) => {
    const [warning = ''] = await warningsAfterCrash((_, client) =>
      failRepairs(client, () => outcome),
    );
    t.regex(warning, message);
    t.notRegex(warning, /restart|down/i);
  });
}

test('no warning is emitted while the resolution of in-doubt writes makes progress', async (t) => {
  const warnings = await warningsAfterCrash((cluster, client) => {
    const attempts = new Array<number>(8).fill(0);
    failRepairs(client, (partition) => {
      const isDue = attempts[partition]!++ >= partition || cluster.nowMs > 60_000;
      return isDue && cluster.nowMs > 2000 * partition ? null : 'partial';
    });
  });
  t.deepEqual(warnings, []);
});

test('a missed quorum does not claim that a node is down if all nodes are up', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  await cluster.network.partition([['a'], ['b'], ['c']]);
  await cluster.run(10_000);
  const error = await t.throwsAsync(
    cluster.settle(cluster.bucket('b', { replication: { strict: true } }).get('tea')),
  );
  t.regex(
    adviceOf(error)!,
    /^Check `cluster\.stats\(\)` for nodes that are down, slow or unreachable/,
  );
});

test('the advice for a corrupt record starts with the steps that destroy no data', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, partitions: 8, readCache: false });
  const map = cluster.map<number>('m');
  await cluster.settle(map.setMany([['tea', 1]]));
  await cluster.runUntilQuiet();
  const { ring, config } = cluster.world;
  const { partition, recordKey } = new MapFormat('m', { ring, limits: config.limits }).locate(
    'tea',
  );
  for (const index of [0, 1, 2])
    t.true(rotRecord(cluster.world.disk(nodeAddress(index)), partition, recordKey));
  for (const read of [() => map.get('tea'), () => listOf(map.values())]) {
    const error = await t.throwsAsync(cluster.settle<unknown>(read()), {
      code: 'RINGLET_RECORD_CORRUPT',
    });
    t.regex(
      adviceOf(error)!,
      /^Make sure that all nodes are up, run `cluster\.repair\(\)`, and retry/,
    );
  }
});

test('the error of an indexed write names the index entry if only its replica nodes are down', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 6 });
  const map = cluster.map('m', { indexes: { n: 'n' } });
  await cluster.settle(map.set('a', { n: 0 }));
  const own = cluster.preferenceList(map, 'a');
  for (const id of cluster.nodeIds) if (!own.includes(id)) await cluster.node(id).kill();
  const messages = [];
  for (let n = 1; n < 20; n++)
    messages.push(await cluster.settle(map.set('a', { n })).then(() => '', String));
  t.regex(messages.join(), /needs 2 of an index entry's 3 replica nodes/);
  t.notRegex(messages.join(), /the item's/);
});
