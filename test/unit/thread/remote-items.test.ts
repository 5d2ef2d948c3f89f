/** What a client in another thread may send at the same time. */
import type { MessagePort } from 'node:worker_threads';
import test from 'ava';
import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { CallMessage } from '../../../workers/transport/call-port.ts';
import { RemoteItems } from '../../../workers/transport/remote-items.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';

test('values count until they are answered, and no longer', async (t) => {
  const calls: number[] = [];
  const port = {
    postMessage(message: CallMessage) {
      if (message.type === 'call') calls.push(message.id);
    },
  } as MessagePort;
  const items = new RemoteItems({
    port,
    client: { get: () => Promise.reject(new Error('nobody reads')) },
    limits: { clientCountMax: 10, clientHeldBytesMax: 100 },
    unfinishedKeys: new Int32Array(1),
  });
  const place = { partition: 0 as PartitionId, recordKey: recordKey(mapPrefix('m'), 'k') };
  const next = { value: new Uint8Array(80), ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY };
  const set = () => items.set('set', place, next, settingsOf({ n: 3, r: 2, w: 2 }));
  for (let ticket = 1; ticket <= 5; ticket++) {
    const first = set();
    await t.throwsAsync(set(), { code: 'RINGLET_OVERLOADED' });
    const value = { result: ticket, isSettled: true };
    items.receive({ type: 'answer', id: calls.pop()!, value });
    t.is(await first, ticket);
  }
});
