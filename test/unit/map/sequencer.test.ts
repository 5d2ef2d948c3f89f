/** Tests the sequencer: the order of changes, their deadlines and their errors. */

import test from 'ava';
import type { RequestSettings, ScanResult } from '../../../lib/client/client.ts';
import {
  type ActorAddress,
  bucketPrefix,
  type RequestId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { binaryKey } from '../../../lib/core/base/key.ts';
import { run, type Steps } from '../../../lib/core/base/steps.ts';
import { sleepOf } from '../../../lib/core/base/time.ts';
import { encodeVersionSet, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { emptyPage } from '../../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { REMOVAL } from '../../../lib/maps/contract/store/item-change.ts';
import { Sequencer } from '../../../lib/maps/sequencer/sequencer.ts';
import type { SequencerEnvironment } from '../../../lib/maps/sequencer/sequencer-parts.ts';
import { siblingValueOf } from '../../helpers/cluster/item-bytes.ts';
import { membershipWith } from '../../helpers/protocol/ring-plan-fixture.ts';

type Fake = SequencerEnvironment['client'];

const CHANGE_COUNT = 100;
const ANSWER_MS = 100;

test('map writes that wait for recovery share its requests instead of each sending their own', (t) => {
  const tasks: (() => void)[] = [];
  const time = {
    sleep: sleepOf((_ms, task) => tasks.push(task)),
    nowMs: 0,
    wallMs: 1e12,
  };
  let askCount = 0;
  const startGet: Fake['startGet'] = (...[, , , , , onFailed]) => {
    askCount++;
    tasks.push(() => onFailed(new RingletError('RINGLET_UNAVAILABLE', 'too few are up')));
  };
  const { ring } = membershipWith(3, []);
  const { replication, limits } = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });
  const client = { startGet, ring, outageCount: 0 } as unknown as Fake;
  const sequencer = new Sequencer({ client, time, ring, replication, limits });
  const settings: RequestSettings = { replication, timeoutMs: 1000, signal: null, required: [] };
  const codes: string[] = [];
  for (let index = 0; index < CHANGE_COUNT; index++) {
    const key = recordKey(bucketPrefix(binaryKey('m', 100)), binaryKey(`k${index}`, 100));
    const location = { partition: partitionOf(ring, key), recordKey: key };
    run(
      sequencer.set('put', location, REMOVAL, settings),
      () => t.fail('the write must not succeed'),
      (error) => codes.push((error as RingletError).code),
    );
  }
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task();
  t.deepEqual(codes, new Array(CHANGE_COUNT).fill('RINGLET_UNAVAILABLE'));
  t.true(askCount < 10, `asked ${askCount} times`);
});

/** A sequencer with one item, whose nodes respond after {@link ANSWER_MS}. */
class Fixture {
  readonly time = {
    nowMs: 0,
    wallMs: 1e12,
    sleep: sleepOf((ms, task, isIdle) => {
      if (!isIdle) this.after(ms, task);
    }),
  };
  /** If true, writes of the item fail with an unknown outcome. */
  isFailing = false;
  /** The record that the nodes return for a read of the item. */
  record: Uint8Array | null = null;
  isAgreed = true;
  /** Writes of the item. */
  writeCount = 0;
  readonly sequencer: Sequencer;
  readonly location: ItemLocation;
  readonly settings: RequestSettings;
  private readonly tasks: (() => void)[] = [];

  constructor() {
    const { ring } = membershipWith(3, []);
    const { replication, limits } = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });
    const itemKey = recordKey(bucketPrefix(binaryKey('m', 100)), binaryKey('k', 100));
    this.location = { partition: partitionOf(ring, itemKey), recordKey: itemKey };
    this.settings = { replication, timeoutMs: 1000, signal: null, required: [] };
    const node = 0 as ActorAddress;
    const startGet: Fake['startGet'] = (...[, key, , , onDone]) =>
      this.answer(() => {
        const { record, isAgreed } = this;
        const found = key === itemKey ? { record, isAgreed } : { record: null, isAgreed: true };
        onDone({ ...found, preferred: node });
      });
    const startScan: Fake['startScan'] = (...[, , onDone]) =>
      this.answer(() => onDone({ page: emptyPage as ScanResult['page'] } as ScanResult));
    const startPut: Fake['startPut'] = (...[, key, , , onDone, onFailed]) => {
      if (key === itemKey) this.writeCount++;
      this.answer(() => {
        if (this.isFailing && key === itemKey) {
          onFailed(new RingletError('RINGLET_TIMEOUT', 'put: no answer in time'));
        } else onDone({ context: [], dot: null, coordinator: node });
      });
      return 1 as RequestId;
    };
    const client = { startGet, startScan, startPut, ring, outageCount: 0 } as unknown as Fake;
    this.sequencer = new Sequencer({ client, time: this.time, ring, replication, limits });
  }

  private after(ms: number, task: () => void): void {
    this.tasks.push(() => {
      this.time.nowMs += ms;
      task();
    });
  }

  private answer(onDone: () => void): void {
    this.after(ANSWER_MS, onDone);
  }

  set(): Steps<unknown> {
    return this.sequencer.set('set', this.location, REMOVAL, this.settings);
  }

  /**
   * @param busyMs How long the application blocks the event loop after the call.
   * @returns `null` if it succeeded
   */
  failureOf(steps: Steps<unknown>, busyMs = 0): RingletError | null {
    let failure: RingletError | null | undefined;
    const onDone = () => {
      failure = null;
    };
    run(steps, onDone, (error) => {
      failure = error as RingletError;
    });
    this.time.nowMs += busyMs;
    for (let task = this.tasks.shift(); task !== undefined; task = this.tasks.shift()) task();
    assert(failure !== undefined, 'the operation must have failed once all tasks have run');
    return failure;
  }
}

test('the timeout of the first map write includes the time for recovery', (t) => {
  const fixture = new Fixture();
  const { sequencer, location } = fixture;
  const settings = { ...fixture.settings, timeoutMs: 2 * ANSWER_MS };
  const failure = fixture.failureOf(sequencer.set('set', location, REMOVAL, settings));
  t.true(sequencer.isRecovered);
  t.like(failure, { code: 'RINGLET_TIMEOUT', definite: true });
  t.is(fixture.writeCount, 0);
});

test('the first map write does not time out while the application blocks the event loop', (t) => {
  const fixture = new Fixture();
  const busyMs = 60_000;
  t.is(fixture.failureOf(fixture.set(), busyMs), null);
  t.is(fixture.writeCount, 1);
});

test('a map operation that fails before its own write is sent is reported as not applied', (t) => {
  const fixture = new Fixture();
  const { sequencer, location, settings } = fixture;
  fixture.isFailing = true;
  t.false(fixture.failureOf(fixture.set())!.definite, 'the write may have been applied');
  const remove = () => [REMOVAL];
  const later = [
    fixture.set(),
    sequencer.change('update', [location], remove, settings),
    sequencer.read(location, settings),
  ];
  for (const steps of later) {
    const { code, definite } = fixture.failureOf(steps)!;
    t.deepEqual([code, definite], ['RINGLET_TIMEOUT', true]);
  }
  fixture.isFailing = false;
  t.is(fixture.failureOf(fixture.set()), null);
});

test('linearizability: a read writes an item back to a majority before returning it', (t) => {
  const fixture = new Fixture();
  const { sequencer, location, settings } = fixture;
  const held = Uint8Array.of(7);
  const value = siblingValueOf({ sequenceNumber: 1, value: held, expiresMs: NO_EXPIRY });
  const actor = 1 as ActorId;
  const sibling = { actor, counter: 1, value, expiresMs: NO_EXPIRY };
  fixture.record = encodeVersionSet({
    lastWriterWins: false,
    replicationFactor: 3,
    vector: [{ actor, counter: 1 }],
    siblings: [sibling],
  });
  t.is(fixture.failureOf(sequencer.read(location, settings)), null);
  t.is(fixture.writeCount, 0);
  fixture.isAgreed = false;
  t.is(fixture.failureOf(sequencer.read(location, settings)), null);
  t.is(fixture.writeCount, 1);
});
