/** Tests later access to the items of a transaction whose caller gave up midway. */
import test from 'ava';
import type { RequestSettings } from '../../../lib/client/client.ts';
import {
  mapPrefix,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../../../lib/core/base/address.ts';
import { run } from '../../../lib/core/base/steps.ts';
import { sleepOf } from '../../../lib/core/base/time.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { Sequencer } from '../../../lib/maps/sequencer/sequencer.ts';
import type { SequencerEnvironment } from '../../../lib/maps/sequencer/sequencer-parts.ts';
import { membershipWith } from '../../helpers/protocol/ring-plan-fixture.ts';

test('two concurrent callers complete an unfinished transaction only once', (t) => {
  const tasks: (() => void)[] = [];
  const time = {
    nowMs: 0,
    wallMs: 1e12,
    sleep: sleepOf((durationMs, task, isIdle) => {
      if (isIdle) return;
      tasks.push(() => {
        time.nowMs += durationMs;
        task();
      });
    }),
  };
  const drain = () => {
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task();
  };
  const { ring } = membershipWith(3, []);
  const { replication, limits } = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });
  const locations = ['a', 'b'].map((name) => {
    const key = recordKey(mapPrefix('m'), name);
    return { partition: partitionOf(ring, key), recordKey: key };
  });
  const isIntent = (key: RecordKey) => splitRecordKey(key).kind === 'transaction';
  let isFailing = true;
  const written: RecordKey[] = [];
  const client = {
    ring,
    outageCount: 0,
    recall: (...[, , onDone]: Parameters<SequencerEnvironment['client']['recall']>) =>
      onDone(false),
    startGet: (...[, , , , onDone]: Parameters<SequencerEnvironment['client']['startGet']>) =>
      tasks.push(() => onDone({ record: null, preferred: 0 as never, isAgreed: true })),
    startScan: (...[, , onDone]: Parameters<SequencerEnvironment['client']['startScan']>) =>
      tasks.push(() => onDone({ page: { keys: [], records: [], through: null } } as never)),
    startPut: (...given: Parameters<SequencerEnvironment['client']['startPut']>) => {
      const [, key, , , onDone, onFailed] = given;
      tasks.push(() => {
        if (isFailing && isIntent(key)) onFailed(new RingletError('RINGLET_TIMEOUT', 'no answer'));
        else {
          if (isIntent(key)) written.push(key);
          onDone({ context: [], dot: null, coordinator: 0 as never });
        }
      });
    },
  } as unknown as SequencerEnvironment['client'];
  const sequencer = new Sequencer({ client, time, ring, replication, limits });
  const settings: RequestSettings = { replication, timeoutMs: 1000, signal: null, required: [] };
  const outcomes: string[] = [];
  const note = (outcome: string) => () => outcomes.push(outcome);
  const next = { value: new Uint8Array([1]), ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY };
  run(
    sequencer.change('put', locations, () => [next, next], settings),
    note('done'),
    note('in doubt'),
  );
  drain();
  isFailing = false;
  for (const location of locations) {
    run(
      sequencer.change('get', [location], () => [null], settings),
      note('read'),
      note('failed'),
    );
  }
  drain();
  t.deepEqual(outcomes, ['in doubt', 'read', 'read']);
  t.is(written.length, 1);
});
