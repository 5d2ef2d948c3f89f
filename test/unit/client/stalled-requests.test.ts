/** Tests when a request of a partition without a quorum leaves the send window. */
import test from 'ava';
import { NodeHealth, UNRESPONSIVE_MS } from '../../../lib/client/node-health.ts';
import type { NodeSelector } from '../../../lib/client/node-selector.ts';
import type { ClientRequest } from '../../../lib/client/request.ts';
import type { SendWindow } from '../../../lib/client/send-window.ts';
import { StalledRequests } from '../../../lib/client/stalled-requests.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';

const owners = [0, 1, 2] as ActorAddress[];

/** Returns the place of a request after the first two of its three nodes have been silent for these times. */
function placeAfter(operation: 'get' | 'put', silencesMs: readonly number[]): unknown {
  const nowMs = 10_000;
  const health = new NodeHealth();
  for (const [index, ms] of silencesMs.entries()) health.onSent(owners[index]!, nowMs - ms);
  const lists = { of: () => owners, ring: { members: owners.map((address) => ({ address })) } };
  const stalled = new StalledRequests(
    { lists, health } as unknown as NodeSelector,
    { fitsIn: () => true, onEnded() {} } as unknown as SendWindow,
  );
  for (const agoMs of [20, 10, 0]) stalled.onSweep(nowMs - agoMs);
  const settings = { replication: { n: 3, r: 2, w: 2, strict: true }, timeoutMs: 5000 };
  const request = {
    operation,
    settings,
    partition: 0,
    bytes: 0,
    isThrottled: true,
    place: 'window',
  };
  stalled.check(request as unknown as ClientRequest, nowMs);
  return request.place;
}

test('a read stalls early if a second node falls silent just after the first', (t) => {
  const shortMs = UNRESPONSIVE_MS / 2;
  t.is(placeAfter('get', [UNRESPONSIVE_MS, shortMs]), 'stalled');
  t.is(placeAfter('put', [UNRESPONSIVE_MS, shortMs]), 'window');
  t.is(placeAfter('get', [UNRESPONSIVE_MS, 0]), 'window');
  t.is(placeAfter('get', [3 * UNRESPONSIVE_MS, shortMs]), 'window');
  t.is(placeAfter('put', [UNRESPONSIVE_MS, UNRESPONSIVE_MS]), 'stalled');
});
