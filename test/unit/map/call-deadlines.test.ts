/** Tests the deadlines of calls whose requests never end. `test/sim/deadlines.test.ts` tests them on the real host. */
import test, { type ExecutionContext } from 'ava';
import type { RequestSettings } from '../../../lib/client/request.ts';
import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { Admission } from '../../../lib/maps/contract/admission/admission.ts';
import { Read } from '../../../lib/maps/contract/order/call.ts';
import { VirtualLoop } from '../../../lib/simulator/real-host/virtual-loop.ts';

const TIMEOUT_MS = 1000;
const items = [{ partition: 0 as PartitionId, recordKey: recordKey(mapPrefix('m'), 'k') }];
const used = { written: items, read: [], unchanged: [], listedMaps: null };
const untimed = { timeoutMs: TIMEOUT_MS, signal: null } as RequestSettings;
const timed = { ...untimed, timeoutMs: 300, countsWaiting: true };
const never = () => new Promise<never>(() => {});

function open(t: ExecutionContext, isHostResponsive = true) {
  const time = new VirtualLoop();
  // The client polls the host for as long as it has calls.
  t.teardown(() => void Object.assign(time, { sleep: never }));
  const admission = new Admission({
    ...{ time, limits: defaultLimits, requestTimeoutMs: TIMEOUT_MS, client: {} },
    items: { pollHost: () => isHostResponsive },
  });
  const describe = ({ code, definite }: RingletError) =>
    `${code}, ${definite ? 'definite' : 'in doubt'}, at ${time.nowMs} ms`;
  const outcomeOf = (call: Promise<unknown>) =>
    Promise.race([call.then(String, describe), time.sleep(10 * TIMEOUT_MS).then(() => 'pending')]);
  return { time, admission, outcomeOf };
}

test.serial('a running write expires in doubt, and a read with a definite error', async (t) => {
  const { admission, outcomeOf } = open(t);
  const read = admission.read(new Read('get', timed, 'other', [], null), never);
  const write = admission.write('set', items, 0, timed, never);
  t.deepEqual(await Promise.all([outcomeOf(read), outcomeOf(write)]), [
    'RINGLET_TIMEOUT, definite, at 450 ms',
    'RINGLET_TIMEOUT, in doubt, at 450 ms',
  ]);
});

test.serial('a timeout that applies to each step does not end the whole call', async (t) => {
  const { admission, outcomeOf } = open(t);
  const query = admission.query({ caller: 'count', map: 'other', settings: timed }, never);
  const bulk = admission.write('setMany', items, 0, timed, never);
  t.deepEqual(await Promise.all([outcomeOf(query), outcomeOf(bulk)]), ['pending', 'pending']);
});

test.serial('a transaction that has expired with a definite error does not commit', async (t) => {
  const { time, admission, outcomeOf } = open(t);
  let commitCount = 0;
  const transaction = admission.transaction(timed, async (_, place) => {
    await time.sleep(TIMEOUT_MS);
    await admission.commit(place, used, untimed, async () => void commitCount++);
  });
  t.is(await outcomeOf(transaction), 'RINGLET_TIMEOUT, definite, at 450 ms');
  await time.sleep(2 * TIMEOUT_MS);
  t.is(commitCount, 0);
});

test.serial('a transaction that has sent its commit expires in doubt', async (t) => {
  const { admission, outcomeOf } = open(t, false);
  const transaction = admission.transaction(untimed, (_, place) =>
    admission.commit(place, used, untimed, never),
  );
  t.is(await outcomeOf(transaction), 'RINGLET_TIMEOUT, in doubt, at 2000 ms');
});

test.serial('a default timeout does not end a wait while the host responds', async (t) => {
  const { admission, outcomeOf } = open(t);
  t.is(await outcomeOf(admission.transaction(untimed, never)), 'pending');
});
