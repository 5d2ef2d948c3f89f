/** The placement of a benchmark's clients in a cluster with zones. */
import test, { type ExecutionContext } from 'ava';
import { Session } from '../../../lib/benchmarking/run/session.ts';
import { ringletTarget } from '../../../lib/benchmarking/targets/ringlet.ts';
import { zoneClients } from '../../../lib/benchmarking/targets/zone-clients.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';
import { locationNoticesOf } from '../../../lib/benchmarking/verdicts/notices.ts';
import { Cluster } from '../../../lib/index.ts';
import { planOf } from '../../helpers/load/bench-session.ts';

async function openCluster(t: ExecutionContext): Promise<Cluster> {
  const cluster = await Cluster.open({
    nodes: 3,
    zones: 3,
    threads: 0,
    partitions: 8,
    seed: 1,
    durability: 'memory',
    requestTimeoutMs: 60_000,
  });
  t.teardown(() => cluster.close());
  return cluster;
}

test('bench: with three isolated zones, two thirds of the local reads are stale', async (t) => {
  const cluster = await openCluster(t);
  await cluster.network.partition([['a'], ['b'], ['c']]);
  const plan = await planOf({ properties: ['workloada'], records: 1, clients: 1 });
  const replication = { n: 3, r: 1, w: 1, pr: 0, pw: 0, strict: false, local: true };
  const target = ringletTarget(cluster, plan, 'local', { replication });
  const session = new Session(plan, target, 1, new AbortController().signal, phaseJudge);
  await session.prepare();
  // A read is fresh only in the zone of the latest write.
  const { consistency, errors } = (
    await session.measure({ count: 600, secondsMax: null })
  ).report();
  t.is(errors, 0);
  t.true(Math.abs(consistency!.staleShare - 2 / 3) < 0.08, `${consistency!.staleShare}`);

  t.deepEqual(locationNoticesOf(plan, [{ ...target, plan }]), []);
  const unplaced = await planOf({ location: 'none' });
  t.is(ringletTarget(cluster, unplaced).store.nextClient, undefined);
  t.like(locationNoticesOf(unplaced, [{ ...target, plan: unplaced }]), [{ code: 'no-location' }]);
});

test('bench: a zone gets operations only while it has a running node', async (t) => {
  const cluster = await openCluster(t);
  const draw = zoneClients(cluster, (zone) => zone);
  const usedZones = () => [...new Set(Array.from({ length: 100 }, draw))].sort();
  await cluster.node('b').kill();
  t.deepEqual(usedZones(), ['zone-1', 'zone-3']);
  await cluster.node('b').restart();
  t.deepEqual(usedZones(), ['zone-1', 'zone-2', 'zone-3']);
});
