/** Reads that another process makes together, with a keeper whose answers the test gives. */
import { EventEmitter } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import type { RequestSettings } from '../../../lib/api/client/client.ts';
import type { Item } from '../../../lib/api/map/item.ts';
import type { OwnItems } from '../../../lib/api/map/item-access.ts';
import type { ItemLocation } from '../../../lib/api/map/item-requests.ts';
import { MAP_START } from '../../../lib/core/base/address.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { CallValidator } from '../../../workers/shared/call-validator.ts';
import type { CallMessage } from '../../../workers/transport/call-port.ts';
import { serveItems } from '../../../workers/transport/item-server.ts';
import type { MessageLink } from '../../../workers/transport/message-link.ts';
import { BATCH_COUNT_MAX } from '../../../workers/transport/read-batches.ts';
import { RemoteItems } from '../../../workers/transport/remote-items.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';

const settings = {
  replication: defaultReplication(3),
  timeoutMs: 10 * WAIT_MS_MAX,
  signal: null,
} as RequestSettings;
const location = { partition: 0, recordKey: `${MAP_START}k` } as ItemLocation;

function itemOf(ticket: number, bytes: readonly number[] | null): Item {
  return { ticket, expiresMs: 2 ** 50 + ticket, value: bytes && Uint8Array.from(bytes) };
}

function connect({ takesBatches = true, clientCountMax = defaultLimits.clientCountMax } = {}) {
  const gate = new CallValidator(1);
  /** The methods that the client has called, and the reads that the keeper has got. */
  const methods: string[] = [];
  const asked: PromiseWithResolvers<Item>[] = [];
  const port = Object.assign(new EventEmitter(), {
    postMessage(message: CallMessage) {
      gate.onSent(message);
      items.receive(structuredClone(message));
    },
  });
  const postMessage = (message: CallMessage) => {
    gate.check(message);
    if (message.type === 'call') methods.push(message.method);
    port.emit('message', structuredClone(message));
  };
  const limits = { ...defaultLimits, clientCountMax };
  const items = new RemoteItems({
    port: { postMessage },
    client: null!,
    limits,
    unfinishedKeys: null,
    takesBatches,
  });
  const sequencer = {
    read: () => asked[asked.push(Promise.withResolvers()) - 1]!.promise,
    set: async () => 1,
  };
  serveItems(port as unknown as MessageLink, sequencer as unknown as OwnItems);
  const read = (own = settings) => items.read(location, own);
  const untilAsked = (count: number) => askUntil(() => asked.length === count);
  return { items, methods, asked, read, untilAsked };
}

test('reads of one round share a call, and each ends for itself', async (t) => {
  const { items, methods, asked, read, untilAsked } = connect();
  const found = [itemOf(1, [1, 2]), itemOf(2, null), itemOf(3, []), itemOf(4, [3])];
  const slow = read();
  const failed = t.throwsAsync(read(), { code: 'RINGLET_UNAVAILABLE' });
  const quick = Promise.all(found.map(() => read()));
  await untilAsked(6);
  t.deepEqual(methods, ['readMany']);
  asked[1]!.reject(new RingletError('RINGLET_UNAVAILABLE', 'no'));
  for (const [index, item] of found.entries()) asked[2 + index]!.resolve(item);
  t.deepEqual(await within(quick, () => methods), found);
  await failed;
  // A later read of the same item does not take the answer of one that is under way.
  const later = read();
  await untilAsked(7);
  asked[0]!.resolve(itemOf(5, [5]));
  asked[6]!.resolve(itemOf(6, [6]));
  t.deepEqual([await slow, await later], [itemOf(5, [5]), itemOf(6, [6])]);
  await askUntil(() => items.inFlightCount === 0);
});

test('reads keep their settings, and their place before a write', async (t) => {
  const { items, methods, read, untilAsked } = connect();
  const reads = Array.from({ length: BATCH_COUNT_MAX + 2 }, () => read());
  const others = [
    { timeoutMs: WAIT_MS_MAX },
    { coordinatorId: 'a' },
    { replication: defaultReplication(1) },
  ];
  for (const other of others) reads.push(read({ ...settings, ...other }), read());
  await items.set('set', location, { value: null, ttlMs: 0, expiresMs: 0 }, settings);
  await untilAsked(reads.length);
  t.deepEqual(methods, ['readMany', 'readMany', ...Array(6).fill('read'), 'set']);
  items.close();
  const reason = { code: 'RINGLET_INTERRUPTED', definite: true };
  t.like(
    await Promise.allSettled(reads),
    reads.map(() => ({ reason })),
  );
  await askUntil(() => items.inFlightCount === 0);
});

test('each read of a batch counts against the limit until the batch has ended', async (t) => {
  const { asked, read, untilAsked } = connect({ clientCountMax: 3 });
  for (let round = 1; round <= 3; round++) {
    const reads = [read(), read(), read()];
    await untilAsked(3 * round);
    await t.throwsAsync(read({ ...settings, timeoutMs: 1 }), { code: 'RINGLET_OVERLOADED' });
    for (const { resolve } of asked) resolve(itemOf(1, null));
    await Promise.all(reads);
    await setImmediate();
  }
});

test('a keeper of an earlier build gets each read alone', async (t) => {
  const { items, methods, read, untilAsked } = connect({ takesBatches: false });
  const reads = Promise.allSettled([read(), read()]);
  await untilAsked(2);
  t.deepEqual(methods, ['read', 'read']);
  items.close();
  await reads;
});
