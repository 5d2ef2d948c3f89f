/** Tests the retries and errors of a write that is stored under several keys, as index entries are. */
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { run } from '../../../lib/core/base/steps.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { ItemRequests } from '../../../lib/maps/sequencer/requests/item-requests.ts';
import type { TimedSettings } from '../../../lib/maps/sequencer/requests/timed-settings.ts';

type Client = ConstructorParameters<typeof ItemRequests>[0];

const timeout = new RingletError('RINGLET_TIMEOUT', 'No response', { definite: false });
const unavailable = new RingletError('RINGLET_UNAVAILABLE', 'No quorum', { definite: true });

/** Stores a write under keys whose first attempts fail, and returns the state when the call ends. */
function storeAll(errors: Record<string, RingletError[]>): Promise<unknown> {
  const stored: string[] = [];
  const startPut = (...[, key, , , onDone, onFailed]: Parameters<Client['startPut']>): void => {
    const error = errors[key]!.shift();
    if (error !== undefined) return onFailed(error);
    stored.push(key);
    onDone({ context: [] } as never);
  };
  const time = { nowMs: 0, wallMs: 0, sleep: async () => {} };
  const requests = new ItemRequests({ startPut } as unknown as Client, time);
  const locations = Object.keys(errors).map((key) => ({
    partition: 0 as PartitionId,
    recordKey: key as RecordKey,
  }));
  const write = { sequenceNumber: 1, value: null, expiresMs: 1 };
  const settings = { replication: { n: 3 }, timeoutMs: 1000, endMs: 1000 } as TimedSettings;
  return new Promise((resolve) => {
    const end = (error: unknown) => resolve({ stored: [...stored], error });
    run(requests.storeAll(locations, write, settings), () => end(null), end);
  });
}

test('only the keys whose outcome is unknown are retried', async (t) => {
  t.deepEqual(await storeAll({ a: [timeout, unavailable], b: [] }), {
    stored: ['b', 'a'],
    error: null,
  });
});

test('a definite failure is reported after the other keys have settled', async (t) => {
  t.deepEqual(await storeAll({ a: [unavailable], b: [timeout] }), {
    stored: ['b'],
    error: unavailable,
  });
});
