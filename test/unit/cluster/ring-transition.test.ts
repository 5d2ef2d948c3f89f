/** Tests canceling a ring change: in time, too late, and concurrently with a node's departure. */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { PlannedRing } from '../../helpers/protocol/ring-plan-fixture.ts';

const departure = (index: number) =>
  ({ id: 1000, request: { type: 'depart', address: nodeAddress(index) } }) as const;
const hasLeft = { code: 'RINGLET_RING_CHANGE', message: /^cancel\(\): node d has already left/ };

test('canceling a paused ring change resumes rebalancing so that it can roll back', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().join('e').commit();
  await change.pause();
  await change.cancel();
  t.deepEqual(ring.log, ['add e', 'pause', 'resume']);
  ring.settle();
  ring.membership = ring.take([departure(4)]);
  ring.settle();
  await change.done;
  await t.throwsAsync(change.cancel(), { message: /already been canceled/ });
});

test('a leave cannot be canceled once the node has announced its departure', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().leave('d').commit();
  ring.membership = ring.take([departure(3)]);
  await t.throwsAsync(change.cancel(), hasLeft);
  ring.settle();
  await change.done;
});

test('canceling a leave fails if the node departs before it receives the cancellation', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().leave('d').commit();
  const { answer } = ring;
  ring.answer = async (changes) => {
    ring.membership = ring.take([departure(3)]);
    return answer(changes);
  };
  await t.throwsAsync(change.cancel(), hasLeft);
  ring.settle();
  await t.throwsAsync(change.done, hasLeft);
});

test('`done` of a canceled leave rejects if the node turns out to have departed first', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().leave('d').commit();
  await change.cancel();
  const [leave, adjust, depart] = ring.take([departure(3)]).changes;
  ring.membership = { ...ring.membership, changes: [leave!, depart!, adjust!] };
  ring.settle();
  await t.throwsAsync(change.done, hasLeft);
});

test('a finished ring change cannot be canceled', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().setWeight('d', 2).commit();
  ring.settle();
  await change.done;
  await t.throwsAsync(change.cancel(), {
    code: 'RINGLET_RING_CHANGE',
    message: /already finished/,
  });
});

test('canceling a weight change does not cancel an earlier leave of the same node', async (t) => {
  const ring = new PlannedRing(5);
  await ring.plan().leave('d').commit();
  const change = await ring.plan().setWeight('d', 2).commit();
  await change.cancel();
  ring.settle();
  ring.membership = ring.take([departure(3)]);
  ring.settle();
  await t.notThrowsAsync(change.done);
});
