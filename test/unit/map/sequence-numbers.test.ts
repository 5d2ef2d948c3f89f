/** Tests that sequence numbers keep increasing, whatever the clock does. */
import test from 'ava';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { run, type Steps, wait } from '../../../lib/core/base/steps.ts';
import {
  type FoundItem,
  findItem,
  type ItemWrite,
} from '../../../lib/maps/contract/format/item.ts';
import type { ItemRequests } from '../../../lib/maps/sequencer/requests/item-requests.ts';
import { SequenceNumbers } from '../../../lib/maps/sequencer/requests/sequence-numbers.ts';
import type { TimedSettings } from '../../../lib/maps/sequencer/requests/timed-settings.ts';

const HOUR_MS = 3_600_000;

test('a process never reuses the sequence numbers of an earlier one, even if the clock jumps', (t) => {
  const time = { nowMs: 0, wallMs: 1e12 };
  let stored: FoundItem = findItem(null, true);
  let isDown = false;
  const requests = {
    read: () => wait((onDone) => onDone(stored)),
    readAllReplicas: () => wait((onDone) => onDone(stored)),
    store: (_place: unknown, write: ItemWrite) =>
      wait((onDone, onFailed) => {
        if (isDown) return onFailed(new Error('down'));
        stored = { ...write, isOnMajority: true };
        onDone(stored);
      }),
  } as unknown as ItemRequests;
  const settings = () => ({}) as TimedSettings;
  const open = () => {
    const partition = 0 as PartitionId;
    const sequenceNumbers = new SequenceNumbers({
      requests,
      time,
      partition,
      replicationFactor: 3,
      settings,
    });
    run(
      sequenceNumbers.reserve(settings()),
      () => {},
      (error) => t.fail(String(error)),
    );
    return sequenceNumbers;
  };
  const first = open();
  isDown = true;
  time.wallMs += HOUR_MS;
  const last = Math.max(...Array.from({ length: 10 }, () => first.take(0)));
  isDown = false;
  time.wallMs -= HOUR_MS;
  const second = open();
  t.true(second.take(0) > last);
});

test("an unresponsive replica node uses up at most half of the first write's timeout", (t) => {
  const time = { nowMs: 100, wallMs: 1e12 };
  let storedMs = 0;
  const requests = {
    read: () => wait((onDone) => onDone(findItem(null, true))),
    readAllReplicas: (_place: unknown, { endMs }: TimedSettings) =>
      wait((_onDone, onFailed) => {
        time.nowMs = endMs;
        onFailed(new Error('no answer in time'));
      }),
    store: (_place: unknown, write: ItemWrite) =>
      wait((onDone) => {
        storedMs = time.nowMs;
        onDone({ ...write, isOnMajority: true });
      }),
  } as unknown as ItemRequests;
  const settings = { endMs: 1100 } as TimedSettings;
  const options = { requests, time, partition: 0 as PartitionId, replicationFactor: 3 };
  const sequenceNumbers = new SequenceNumbers({ ...options, settings: () => settings });
  run(
    sequenceNumbers.reserve(settings),
    () => {},
    (error) => t.fail(String(error)),
  );
  t.is(storedMs, 600);
});

test('each write of the sequence number reservation has a higher version, even if the clock stalls', (t) => {
  const time = { nowMs: 0, wallMs: 1e12 };
  let stored: FoundItem = findItem(null, true);
  const numbers: number[] = [];
  const requests = {
    read: () => wait((onDone) => onDone(stored)),
    readAllReplicas: () => wait((onDone) => onDone(stored)),
    store: (_place: unknown, write: ItemWrite) =>
      wait((onDone) => {
        numbers.push(write.sequenceNumber);
        // Like a replica, this acknowledges a write that does not replace the stored version.
        if (write.sequenceNumber > stored.sequenceNumber) stored = { ...write, isOnMajority: true };
        onDone(stored);
      }),
  } as unknown as ItemRequests;
  const settings = () => ({}) as TimedSettings;
  const options = { requests, time, partition: 0 as PartitionId, replicationFactor: 3, settings };
  const finish = (steps: Steps<void>) =>
    run(
      steps,
      () => {},
      (error) => t.fail(String(error)),
    );
  let resolvedUpTo = 0;
  for (const isClosed of [false, false, true, false]) {
    const sequenceNumbers = new SequenceNumbers(options);
    finish(sequenceNumbers.reserve(settings()));
    t.is(sequenceNumbers.resolvedUpTo, resolvedUpTo, 'the previous recovery is remembered');
    finish(sequenceNumbers.markEarlierResolved(sequenceNumbers.lastTaken, settings()));
    ({ resolvedUpTo } = sequenceNumbers);
    if (isClosed) finish(sequenceNumbers.close(settings()));
  }
  t.deepEqual(
    numbers,
    [...new Set(numbers)].toSorted((a, b) => a - b),
  );
});
