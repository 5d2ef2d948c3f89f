/** Changes of the ring that are cancelled: in time, too late, and just as a node leaves. */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { PlannedRing } from '../../helpers/protocol/ring-plan-fixture.ts';

const departure = (index: number) =>
  ({ id: 1000, request: { type: 'depart', address: nodeAddress(index) } }) as const;
const hasLeft = { code: 'RINGLET_RING_CHANGE', message: /^cancel\(\): node d has already left/ };

test('cancelling a paused change resumes it', async (t) => {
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

test('a node that has asked to leave cannot be kept', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().leave('d').commit();
  ring.membership = ring.take([departure(3)]);
  await t.throwsAsync(change.cancel(), hasLeft);
  ring.settle();
  await change.done;
});

test('a node may leave before it hears that it is to stay', async (t) => {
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

test('a departure that no member knew of makes `done` reject', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().leave('d').commit();
  await change.cancel();
  const [leave, adjust, depart] = ring.take([departure(3)]).changes;
  ring.membership = { ...ring.membership, changes: [leave!, depart!, adjust!] };
  ring.settle();
  await t.throwsAsync(change.done, hasLeft);
});

test('a change that is done cannot be cancelled', async (t) => {
  const ring = new PlannedRing(4);
  const change = await ring.plan().setWeight('d', 2).commit();
  ring.settle();
  await change.done;
  await t.throwsAsync(change.cancel(), {
    code: 'RINGLET_RING_CHANGE',
    message: /already finished/,
  });
});

test('a node that was leaving before the change leaves when that is cancelled', async (t) => {
  const ring = new PlannedRing(5);
  await ring.plan().leave('d').commit();
  const change = await ring.plan().setWeight('d', 2).commit();
  await change.cancel();
  ring.settle();
  ring.membership = ring.take([departure(3)]);
  ring.settle();
  await t.notThrowsAsync(change.done);
});
