/** Tests the validation, preview and commit of ring change plans. */
import test from 'ava';
import type { RingPlan } from '../../../lib/cluster/ring/ring-plan.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { PlannedRing, planFor } from '../../helpers/protocol/ring-plan-fixture.ts';

test('rebalancing: a join moves a bounded number of partition replicas and leaves the ring balanced', async (t) => {
  const preview = await planFor(4).join('e').preview();
  const joined = preview.members.at(-1)!;
  t.like(joined, { id: 'e', before: 0 });
  t.true(preview.moves.every(({ from, to }) => from !== null && to !== from));
  t.true(preview.moveCountMin >= joined.after && preview.moves.length >= preview.moveCountMin);
  t.true(preview.moves.length < 64, `${preview.moves.length} moves`);
  // Each node has 48 partition replicas, which hold 300 records.
  t.is(preview.recordCount, Math.round((preview.moves.length * 300) / 48));
  t.true(preview.balance.after < 1.1);
  t.deepEqual([preview.problems, preview.waitsFor], [[], []]);
});

test('a ring plan immediately rejects invalid node IDs, weights and racks', (t) => {
  const plan = planFor(4);
  const cases: [string, RegExp, () => unknown][] = [
    ['RINGLET_NODE_ID', /Invalid node ID: got "B"/, () => plan.join('B')],
    ['RINGLET_NODE_ID', /"b" is already in use/, () => plan.join('b')],
    ['RINGLET_NODE_ID', /"x" is already in use/, () => plan.join('x').join('x')],
    ['RINGLET_OPTION_UNKNOWN', /`weight`/, () => plan.join('y', { wieght: 2 } as object)],
    ['RINGLET_OPTION_INVALID', /weight: got 0/, () => plan.setWeight('a', 0)],
    ['RINGLET_OPTION_INVALID', /rack/, () => plan.setRack('a', 'Rack 1')],
    ['RINGLET_NODE_UNKNOWN', /"z"/, () => plan.leave('z')],
    ['RINGLET_NODE_UNKNOWN', /"z"/, () => plan.replace('z', 'q')],
  ];
  for (const [code, message, act] of cases) t.throws(act, { code, message });
});

test('the preview of an impossible ring plan explains the problem, and its commit is rejected', async (t) => {
  const problemsOf = async (plan: RingPlan) => (await plan.preview()).problems.join('; ');
  t.regex(
    await problemsOf(planFor(3).leave('a')),
    /2 nodes would remain, which is too few for N=3/,
  );
  t.regex(await problemsOf(planFor(3).leave('a').leave('b')), /1 node .* R=2; only 1 node .* W=2/);
  t.regex(await problemsOf(planFor(5).leave('a').leave('a')), /a is already leaving/);
  t.regex(await problemsOf(planFor(1).leave('a')), /a is the last remaining node/);
  const lost = planFor(6).remove('a').remove('b').remove('c');
  t.regex(
    await problemsOf(lost),
    /\d+ partitions would be lost, because all of their replicas are on a, b, c/,
  );
  await t.throwsAsync(planFor(3).leave('a').commit(), {
    code: 'RINGLET_RING_CHANGE',
    message: /too few for N=3/,
  });
});

test('a ring plan waits for members that are down, unless it removes them', async (t) => {
  const down = { down: [nodeAddress(1)] };
  t.deepEqual((await planFor(5, down).join('f').preview()).waitsFor, ['b']);
  t.deepEqual((await planFor(5, down).remove('b').preview()).waitsFor, []);
});

test('a ring plan reports data loss if it removes the last replica before re-replication has finished', async (t) => {
  const pending = [0, 1].map((index) => ({ type: 'remove', address: nodeAddress(index) }) as const);
  const problemsOf = async (plan: RingPlan) => (await plan.preview()).problems;
  const [problem, ...others] = await problemsOf(planFor(7, { pending }).remove('c'));
  t.regex(
    problem!,
    /\d+ partitions would be lost, .* are on a, b, c \(wait until .* replicas of a, b\)/,
  );
  t.deepEqual(others, []);
  t.deepEqual(await problemsOf(planFor(7, { pending }).leave('c')), []);
  t.deepEqual(await problemsOf(planFor(7, { pending: pending.slice(1) }).remove('c')), []);
});

test('concurrent commits of ring plans are serialized', async (t) => {
  const ring = new PlannedRing(4);
  const plans = ['e', 'f', 'e'].map((id) => ring.plan().join(id));
  const results = await Promise.allSettled(plans.map((plan) => plan.commit()));
  t.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'fulfilled', 'rejected'],
  );
  t.like(results[2], { reason: { code: 'RINGLET_RING_CHANGE' } });
  t.regex(String((results[2] as PromiseRejectedResult).reason), /e is already a member/);
  t.deepEqual(ring.log, ['add e', 'add f']);
});

test('a rejected ring plan can be corrected and committed again', async (t) => {
  const ring = new PlannedRing(3);
  const plan = ring.plan().leave('a');
  await t.throwsAsync(plan.commit(), { message: /too few for N=3/ });
  const { answer } = ring;
  ring.answer = async () => {
    throw new RingletError('RINGLET_OVERLOADED', 'too many wait');
  };
  await t.throwsAsync(plan.join('d').commit(), { code: 'RINGLET_OVERLOADED' });
  ring.answer = answer;
  await plan.commit();
  t.deepEqual(ring.log, ['add d', 'discard d', 'add d']);
  await t.throwsAsync(plan.commit(), { message: /already been committed/ });
});

test('a ring plan with more than 256 changes is rejected', async (t) => {
  const plan = planFor(4);
  for (let count = 0; count < 256; count++) plan.setWeight('a', 1 + (count % 2));
  t.deepEqual((await plan.preview()).problems, []);
  t.regex(
    (await plan.setWeight('a', 1).preview()).problems.join(),
    /^the plan has 257 changes, but the limit is 256$/,
  );
});

test('a join is retried if the members do not respond, and can be resubmitted after it fails', async (t) => {
  const ring = new PlannedRing(4);
  const { answer } = ring;
  const answers: (string | null)[] = [];
  let count = 0;
  ring.answer = async (changes) => {
    count++;
    const code = answers.shift() ?? null;
    if (code === null) return answer(changes);
    throw new RingletError(code as 'RINGLET_TIMEOUT', 'no answer');
  };
  answers.push('RINGLET_TIMEOUT', 'RINGLET_UNAVAILABLE');
  await ring.plan().join('e').commit();
  t.is(count, 3);
  answers.push('RINGLET_TIMEOUT', 'RINGLET_UNAVAILABLE', 'RINGLET_UNAVAILABLE');
  await t.throwsAsync(ring.plan().join('f').commit(), { code: 'RINGLET_TIMEOUT' });
  t.throws(() => ring.plan().join('e'), { code: 'RINGLET_NODE_ID' });
  await ring.plan().join('f').commit();
  t.deepEqual(ring.log, ['add e', 'add f']);
  t.deepEqual([count, ring.membership.changes.length], [7, 2]);
  answers.push('RINGLET_TIMEOUT');
  await t.throwsAsync(ring.plan().leave('a').commit(), { code: 'RINGLET_TIMEOUT' });
  t.is(count, 8);
});
