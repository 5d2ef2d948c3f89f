/**
 * Tests the web UI's Requests panel on a simulated cluster, which has the same buckets and traces
 * as a real one.
 */
import test from 'ava';
import { string } from '../../../lib/core/base/codecs.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import {
  type ClientRequest,
  codeOfRequest,
  createRequestCalls,
} from '../../../lib/local-cluster/web-ui/requests/request-calls.ts';
import { createSequence } from '../../../lib/local-cluster/web-ui/requests/sequence.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const cluster = SimulatedCluster.open({ seed: 5, nodes: 5, links: { latencyMs: 2 } });
const calls = createRequestCalls(cluster);
const ask = (request: ClientRequest) => cluster.settle(calls.request(request));
const bucket = cluster.bucket('ringlet-page', { codec: string });

test.serial(
  'web UI: blind writes create siblings, and a write with a context resolves them',
  async (t) => {
    const key = 'siblings';
    t.like(await ask({ type: 'read', key }), { siblings: [], error: null });
    const first = await ask({ type: 'write', key, value: 'tea' });
    t.is(typeof first.context, 'string');
    t.like(await ask({ type: 'write', key, value: 'milk' }), { context: null, error: null });
    const { siblings, context } = await ask({ type: 'read', key });
    t.deepEqual(siblings.toSorted(), ['milk', 'tea']);
    await ask({ type: 'write', key, value: 'both', context: context! });
    t.deepEqual((await ask({ type: 'read', key })).siblings, ['both']);
  },
);

test.serial('web UI: a write is traced until its hinted handoff completes', async (t) => {
  const key = 'hint';
  const [first, , owner] = cluster.preferenceList(bucket, key);
  cluster.node(owner!).crash();
  await cluster.run(100);
  const { id } = await ask({ type: 'write', key, value: 'tea' });
  await cluster.run(100);
  const waiting = (await calls.follow(id))!;
  t.false(waiting.isOver);
  const before = createSequence(waiting.spans);
  t.is(before.lines[0], null);
  t.true(before.lines.includes(first!) && before.lines.includes(owner!));
  t.like(before.hints, [{ owner, toStep: null }]);
  t.is(before.steps[before.hints[0]!.fromStep]!.text, 'stored');

  cluster.node(owner!).restart();
  await cluster.run(10_000);
  const over = (await calls.follow(id))!;
  t.true(over.isOver);
  const after = createSequence(over.spans);
  const [handoff, stored] = after.steps.slice(-2);
  t.like(handoff, { to: owner, text: 'handoff', isResponse: false });
  t.like(stored, { from: owner, text: 'stored', isResponse: true });
  t.is(after.hints[0]!.toStep, after.steps.length - 1);

  await ask({ type: 'read', key });
  t.is(await calls.follow(id), null, 'only the last request is followed');
});

test.serial(
  'web UI: a request does not wait for the hinted handoff of the previous one',
  async (t) => {
    const key = 'next';
    const [, , owner] = cluster.preferenceList(bucket, key);
    cluster.node(owner!).crash();
    await cluster.run(100);
    await ask({ type: 'write', key, value: 'tea' });
    const { nowMs } = cluster;
    const both = [ask({ type: 'read', key }), ask({ type: 'read', key })];
    for (const { siblings } of await Promise.all(both)) t.deepEqual(siblings, ['tea']);
    t.true(cluster.nowMs - nowMs < 1000);
    cluster.node(owner!).restart();
  },
);

test.serial('web UI: dropped messages and replicas that missed a write are flagged', async (t) => {
  const key = 'cut';
  const [coordinator, owner] = cluster.preferenceList(bucket, key);
  await cluster.network.partition([[owner!]]);
  const { id } = await ask({ type: 'write', key, value: 'tea', coordinator: coordinator! });
  await cluster.run(100);
  const { steps } = createSequence((await calls.follow(id))!.spans);
  const failed = steps.filter(({ hasFailed }) => hasFailed);
  t.like(failed, [{ to: owner, text: 'replicate: partition', isResponse: false }]);

  const [first, second, third] = await calls.copies(key);
  t.like(first, { state: 'stored', values: ['tea'], isBehind: false });
  t.deepEqual(second, { node: owner!, state: 'missing', values: [], version: '', isBehind: true });
  t.like(third, { values: ['tea'], isBehind: false });
  cluster.node(owner!).crash();
  t.like((await calls.copies(key))[1], { state: 'down', isBehind: false });
  cluster.node(owner!).restart();
  await cluster.network.heal();
});

/** Runs a code snippet, as a user who copied it would. */
const AsyncFunction = (async () => {}).constructor as new (
  ...text: string[]
) => (...given: unknown[]) => Promise<unknown>;

test.serial(
  'web UI: a request and its code snippet both use the selected coordinator',
  async (t) => {
    const key = 'through';
    const last = cluster.preferenceList(bucket, key, 5).at(-1)!;
    const written = await ask({ type: 'write', key, value: 'tea', coordinator: last });
    const { spans } = (await calls.follow(written.id))!;
    t.is(spans[0]!.to, last);
    const coordinator = 'nobody';
    const refused = await ask({ type: 'read', key, coordinator });
    t.regex(refused.error!, /nobody/);
    const context = written.context!;
    for (const request of [
      { type: 'read', key, coordinator },
      { type: 'write', key, value: 'v', coordinator },
      { type: 'write', key, value: 'v', coordinator, context },
    ] as const) {
      const run = new AsyncFunction('cluster', 'string', codeOfRequest(request));
      await t.throwsAsync(cluster.settle(run(cluster, string)), { code: 'RINGLET_NODE_UNKNOWN' });
    }
  },
);

test.serial('web UI: the code snippet for a request performs the same read or write', async (t) => {
  const key = `it's "a\\"\nkey`;
  const write = codeOfRequest({ type: 'write', key, value: `'"\\'` });
  await cluster.settle(new AsyncFunction('cluster', 'string', write)(cluster, string));
  const { siblings, context } = await ask({ type: 'read', key });
  t.deepEqual(siblings, [`'"\\'`]);
  const next = codeOfRequest({ type: 'write', key, value: 'milk', context: context! });
  const run = () => cluster.settle(new AsyncFunction('cluster', 'string', next)(cluster, string));
  await run();
  const read = `${codeOfRequest({ type: 'read', key })}\nreturn siblings;`;
  const find = () => cluster.settle(new AsyncFunction('cluster', 'string', read)(cluster, string));
  t.deepEqual(await find(), ['milk']);
  // The client has not read the value that it wrote, so both stay.
  await run();
  t.deepEqual(await find(), ['milk', 'milk']);
});

test.serial(
  'web UI: malformed requests are rejected, and failed requests report their error',
  async (t) => {
    for (const wrong of [
      null,
      'read',
      {},
      { type: 'read' },
      { type: 'delete', key: 'k' },
      { type: 'write', key: 'k' },
      { type: 'write', key: 'k', value: 1 },
      { type: 'write', key: 'k', value: 'v', context: 1 },
      { type: 'read', key: 'k', coordinator: 1 },
    ]) {
      const refused = calls.request(wrong as unknown as ClientRequest);
      await t.throwsAsync(refused, { code: 'RINGLET_OPTION_INVALID' }, JSON.stringify(wrong));
    }
    for (const wrong of [null, 1, '', {}]) {
      const refused = calls.copies(wrong as unknown as string);
      await t.throwsAsync(refused, { instanceOf: RingletError }, JSON.stringify(wrong));
    }
    t.regex((await ask({ type: 'read', key: '' })).error!, /key/);
    t.regex((await ask({ type: 'write', key: 'k', value: 'v', context: 'x' })).error!, /context/);
    t.is(await calls.follow('1' as unknown as number), null);
  },
);
