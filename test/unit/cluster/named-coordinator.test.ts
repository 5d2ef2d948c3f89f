/** Tests requests that specify their coordinator, as a load balancer would (Dynamo §4.5). */
import test from 'ava';
import { string } from '../../../lib/core/base/codecs.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

function open() {
  const cluster = SimulatedCluster.open({
    partitions: 256,
    seed: 11,
    nodes: 5,
    links: { latencyMs: 2 },
    readRepairSample: 0,
    replication: { n: 3, r: 2, w: 2 },
  });
  const bucket = cluster.bucket('carts', { codec: string });
  /** Returns the source, target and type of the first two messages that `work` sends. */
  const routeOf = async (work: () => Promise<unknown>) => {
    const { spans } = await cluster.settle(cluster.trace(work));
    return spans.slice(0, 2).map(({ from, to, type }) => `${from ?? 'client'} > ${to} ${type}`);
  };
  return { cluster, bucket, routeOf };
}

test('the node given in the coordinator option coordinates the request if it is a replica of the key', async (t) => {
  const { cluster, bucket, routeOf } = open();
  const owners = cluster.preferenceList(bucket, 'k').slice(0, 3);
  for (const coordinator of owners) {
    const [first] = await routeOf(() => bucket.put('k', 'v', { coordinator }));
    t.is(first, `client > ${coordinator} put`);
    const route = await routeOf(() => bucket.get('k', { coordinator }));
    t.is(route[0], `client > ${coordinator} get`);
    t.true(route[1]!.startsWith(`${coordinator} > `), route[1]);
  }
});

test('a requested coordinator that is not a replica forwards the request to the first live replica node', async (t) => {
  const { cluster, bucket, routeOf } = open();
  const owners = cluster.preferenceList(bucket, 'k').slice(0, 3);
  const coordinator = ['a', 'b', 'c', 'd', 'e'].find((id) => !owners.includes(id))!;
  const [first, second] = owners;
  const routeTo = (owner: string, type: string) => [
    `client > ${coordinator} ${type}`,
    `${coordinator} > ${owner} forward`,
  ];
  t.deepEqual(await routeOf(() => bucket.put('k', 'v', { coordinator })), routeTo(first!, 'put'));
  t.deepEqual(await routeOf(() => bucket.get('k', { coordinator })), routeTo(first!, 'get'));
  const [copy] = cluster.replicas(bucket, 'k').filter(({ node }) => node === coordinator);
  t.is(copy?.state ?? 'missing', 'missing', 'the forwarding node stores no replica');

  cluster.node(first!).crash();
  await cluster.run(100);
  t.deepEqual(await routeOf(() => bucket.delete('k', { coordinator })), routeTo(second!, 'get'));
});

test('a requested coordinator that is down or unknown is reported in the error', async (t) => {
  const { cluster, bucket } = open();
  cluster.node('c').crash();
  await cluster.run(100);
  const down = { code: 'RINGLET_UNAVAILABLE', message: /node "c".* is down/ };
  const unknown = { code: 'RINGLET_NODE_UNKNOWN', message: /node "f", is not in this cluster/ };
  const map = cluster.map<number>('m');
  const calls: ((coordinator: string) => Promise<unknown>)[] = [
    (coordinator: string) => bucket.put('k', 'v', { coordinator }),
    (coordinator: string) => bucket.set('k', 'v', { coordinator }),
    (coordinator: string) => bucket.get('k', { coordinator }),
    (coordinator: string) => bucket.update('k', () => 'v', { coordinator }),
    (coordinator: string) => map.set('k', 1, { coordinator }),
    (coordinator: string) => map.get('k', { coordinator }),
    (coordinator: string) => map.update('k', () => 1, { coordinator }),
  ];
  for (const call of calls) {
    const error = await t.throwsAsync(cluster.settle(call('c')), down, String(call));
    t.true(isRingletError(error) && error.definite);
    await t.throwsAsync(cluster.settle(call('f')), unknown, String(call));
    const invalid = { code: 'RINGLET_OPTION_INVALID' };
    await t.throwsAsync(async () => call(7 as never), invalid, String(call));
  }
  t.is((await cluster.settle(bucket.get('k'))).value, undefined, 'nothing was written');
});

test('a map update goes through the requested coordinator', async (t) => {
  const { cluster, routeOf } = open();
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('k', 1));
  for (const coordinator of ['a', 'b', 'c', 'd', 'e']) {
    const [first] = await routeOf(() => map.update('k', (n = 0) => n + 1, { coordinator }));
    t.regex(first!, new RegExp(`^client > ${coordinator} `));
  }
  t.is(await cluster.settle(map.get('k', { coordinator: 'a' })), 6);
  const both = () => map.get('k', { coordinator: 'a', copy: 'any' });
  await t.throwsAsync(async () => both(), { code: 'RINGLET_OPTION_INVALID' });
});

test('a request with an explicit coordinator does not fail over when that node is partitioned', async (t) => {
  const { cluster, bucket } = open();
  const [coordinator] = cluster.preferenceList(bucket, 'k');
  await cluster.network.partition([[coordinator!]]);
  const late = bucket.put('k', 'v', { coordinator, timeoutMs: 1500, strict: true });
  await t.throwsAsync(cluster.settle(late), { code: 'RINGLET_TIMEOUT' });
  await cluster.settle(bucket.put('other', 'v', { timeoutMs: 1500 }));
});
