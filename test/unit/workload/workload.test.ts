/** The operations of a workload, and the runner that performs them. */
import test from 'ava';
import {
  resolveWorkload,
  type WorkloadSettings,
} from '../../../lib/benchmarking/plan/ycsb/settings.ts';
import {
  CoreWorkload,
  type Operation,
} from '../../../lib/benchmarking/workloads/ycsb/core-workload.ts';
import { RecordValues, recordName } from '../../../lib/benchmarking/workloads/ycsb/records.ts';
import { ByteReader } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { runOperations } from '../../../lib/faults/runner.ts';

function settingsOf(properties: Record<string, string>): WorkloadSettings {
  return resolveWorkload(new Map(Object.entries(properties)));
}

test('YCSB: generated keys match those of the original benchmark', (t) => {
  const hashed = settingsOf({});
  t.is(recordName(hashed, 0), 'user6284781860667377211');
  t.is(recordName(hashed, 1), 'user8517097267634966620');
  t.is(recordName(hashed, 2), 'user1820151046732198393');
  t.is(recordName(settingsOf({ insertorder: 'ordered' }), 12), 'user12');
  t.is(recordName(settingsOf({ insertorder: 'ordered', zeropadding: '5' }), 12), 'user00012');
});

function drawValues(settings: WorkloadSettings, random: Prng): Uint8Array[] {
  const values = new RecordValues(settings, random);
  return Array.from({ length: 256 }, () => values.next());
}

test('YCSB: a generated value has the configured number and length of fields', (t) => {
  const pool = drawValues(settingsOf({ fieldcount: '3', fieldlength: '7' }), new Prng(1));
  const fields = decodeValue(pool[0]!);
  t.deepEqual([...fields.keys()], ['field0', 'field1', 'field2']);
  t.true([...fields.values()].every((field) => field.length === 7));
});

test('field lengths stay within their range in every distribution', (t) => {
  for (const distribution of ['uniform', 'zipfian']) {
    const settings = settingsOf({
      fieldlength: '9',
      minfieldlength: '4',
      fieldlengthdistribution: distribution,
    });
    const values = drawValues(settings, new Prng(2));
    const lengths = values.flatMap((value) =>
      [...decodeValue(value).values()].map((f) => f.length),
    );
    t.is(Math.min(...lengths), 4, distribution);
    t.is(Math.max(...lengths), 9, distribution);
  }
});

test('YCSB: very large generated values share one buffer', (t) => {
  const settings = settingsOf({ fieldcount: '4', fieldlength: '1000000' });
  t.is(new Set(drawValues(settings, new Prng(3))).size, 1);
});

test('YCSB: each record gets its own random field lengths', (t) => {
  const settings = settingsOf({
    fieldcount: '1',
    fieldlength: '200000',
    fieldlengthdistribution: 'Uniform',
  });
  t.true(new Set(drawValues(settings, new Prng(3)).map(({ length }) => length)).size > 250);
});

test('only writeallfields=false makes an update change a single field', (t) => {
  const mix = {
    readproportion: '0',
    updateproportion: '1',
    readmodifywriteproportion: '1',
    fieldnameprefix: '列',
  };
  t.is(new CoreWorkload(settingsOf(mix), 1).drawOperation().change, undefined);
  const workload = new CoreWorkload(settingsOf({ ...mix, writeallfields: 'FALSE' }), 1);
  const { value } = workload.nextLoad()!;
  const before = decodeValue(value);
  const changedNames = new Set<string>();
  for (let count = 0; count < 100; count++) {
    const change = workload.drawOperation().change!;
    const changed = [...decodeValue(change(value))].filter(
      ([name, field]) => Buffer.compare(field, before.get(name)!) !== 0,
    );
    t.is(changed.length, 1);
    changedNames.add(changed[0]![0]);
    for (const damaged of [
      undefined,
      value.subarray(0, count),
      value.slice().fill(255, -count * 3),
    ]) {
      t.is(change(damaged).length, value.length);
    }
  }
  t.is(changedNames.size, 10);
});

test('keyprefix replaces the start of a key', (t) => {
  t.is(recordName(settingsOf({ insertorder: 'ordered', keyprefix: 'k' }), 12), 'k12');
});

function drain(next: () => Operation | null): Operation[] {
  const operations: Operation[] = [];
  for (let operation = next(); operation !== null; operation = next()) operations.push(operation);
  return operations;
}

function runOf(workload: CoreWorkload): Operation[] {
  return Array.from({ length: workload.settings.operationCount }, () => workload.drawOperation());
}

test('a load phase inserts each record once', (t) => {
  const workload = new CoreWorkload(settingsOf({ recordcount: '50', insertstart: '20' }), 1);
  const loaded = drain(() => workload.nextLoad());
  t.deepEqual(
    loaded.map((operation) => operation.record),
    Array.from({ length: 30 }, (_, index) => 20 + index),
  );
});

test('YCSB: a run generates operations in the configured proportions', (t) => {
  const settings = settingsOf({
    operationcount: '20000',
    readproportion: '0.5',
    updateproportion: '0.2',
    insertproportion: '0.1',
    readmodifywriteproportion: '0.2',
  });
  const workload = new CoreWorkload(settings, 7);
  const operations = runOf(workload);
  for (const [kind, share] of Object.entries(settings.proportions)) {
    const count = operations.filter((operation) => operation.kind === kind).length;
    t.true(Math.abs(count / 20_000 - share) < 0.015, `${kind}: ${count}`);
  }
});

test('YCSB: scan lengths cover the range from minscanlength to maxscanlength', (t) => {
  for (const scanlengthdistribution of ['uniform', 'zipfian']) {
    const range = { minscanlength: '3', maxscanlength: '7', scanlengthdistribution };
    const settings = settingsOf({ scanproportion: '0.5', operationcount: '500', ...range });
    const operations = runOf(new CoreWorkload(settings, 2));
    const scans = operations.filter(({ kind }) => kind === 'SCAN');
    const lengths = new Set(scans.map(({ scanLength }) => scanLength));
    t.deepEqual([...lengths].sort(), [3, 4, 5, 6, 7], scanlengthdistribution);
    t.true(operations.every(({ kind, scanLength }) => kind === 'SCAN' || scanLength === 0));
  }
});

test('YCSB: a record is read only after its insert has completed', (t) => {
  const settings = settingsOf({
    recordcount: '10',
    operationcount: '5000',
    readproportion: '0.5',
    updateproportion: '0',
    insertproportion: '0.5',
    requestdistribution: 'latest',
  });
  const workload = new CoreWorkload(settings, 3);
  const finished = new Set(Array.from({ length: 10 }, (_, index) => index));
  const underWay: Operation[] = [];
  let newestRead = 0;
  for (let count = 0; count < settings.operationCount; count++) {
    const op = workload.drawOperation();
    if (op.kind === 'INSERT') underWay.push(op);
    else {
      t.true(finished.has(op.record));
      newestRead = Math.max(newestRead, op.record);
    }
    // Inserts finish out of order: eight of them are late.
    if (underWay.length > 8) {
      const done = underWay.splice(op.record % underWay.length, 1)[0]!;
      finished.add(done.record);
      workload.finishInsert(done);
    }
  }
  t.true(newestRead > 1000, 'new records are read too');
});

test('the same seed gives the same operations', (t) => {
  const settings = settingsOf({ requestdistribution: 'zipfian', readproportion: '0.5' });
  const sequence = (seed: number) => {
    const workload = new CoreWorkload(settings, seed);
    return runOf(workload).map((op) => `${op.kind} ${op.key}`);
  };
  t.deepEqual(sequence(5), sequence(5));
  t.notDeepEqual(sequence(5), sequence(6));
});

test('YCSB: key selection terminates even if no insert ever completes', (t) => {
  const settings = settingsOf({
    recordcount: '2',
    operationcount: '1000000000',
    insertproportion: '1',
    requestdistribution: 'zipfian',
  });
  const workload = new CoreWorkload(settings, 1);
  for (let index = 0; index < 20; index++) {
    const operation = workload.drawOperation();
    if (operation.kind !== 'INSERT') t.true(operation.record < 2);
  }
  t.pass();
});

/** A clock that jumps to the next time for which something waits, once everything else is done. */
class FakeClock {
  private timeMs = 1000;
  private sleepers: { readonly timeMs: number; readonly wake: () => void }[] = [];

  get nowMs(): number {
    return this.timeMs;
  }

  sleep(durationMs: number): Promise<void> {
    if (durationMs <= 0) return Promise.resolve();
    return new Promise((wake) => {
      if (this.sleepers.length === 0) setImmediate(() => this.advance());
      this.sleepers.push({ timeMs: this.timeMs + durationMs, wake });
    });
  }

  private advance(): void {
    const next = this.sleepers.reduce((a, b) => (b.timeMs < a.timeMs ? b : a));
    this.timeMs = next.timeMs;
    this.sleepers = this.sleepers.filter((sleeper) => sleeper !== next);
    next.wake();
    if (this.sleepers.length > 0) setImmediate(() => this.advance());
  }
}

function counter(count: number): () => number | null {
  let next = 0;
  return () => (next < count ? next++ : null);
}

/** The times at which a loop of one client starts its operations. */
async function startsOf(count: number, loop: object, fails = false): Promise<number[]> {
  const clock = new FakeClock();
  const starts: number[] = [];
  const perform = async () => {
    starts.push(clock.nowMs);
    if (fails) throw new Error('failed');
  };
  await runOperations({ clock, clients: 1, next: counter(count), perform, finish() {}, ...loop });
  return starts;
}

test('an open-loop schedule is fixed and does not drift', async (t) => {
  t.deepEqual(await startsOf(3, { targetPerSecond: 100 }), [1000, 1010, 1020]);
  t.is((await startsOf(3001, { targetPerSecond: 3 })).at(-1), 1_001_000);
});

test('a closed-loop client waits for errorDelayMs only after a failure', async (t) => {
  t.deepEqual(await startsOf(3, { errorDelayMs: 50 }, true), [1000, 1050, 1100]);
  t.deepEqual(await startsOf(3, { errorDelayMs: 50 }), [1000, 1000, 1000]);
});

test('without a `finish` callback, the first error stops the load generator', async (t) => {
  await t.throwsAsync(startsOf(3, { finish: undefined }, true), { message: 'failed' });
});

test('an open-loop load generator includes queueing delay in latencies, avoiding coordinated omission', async (t) => {
  const clock = new FakeClock();
  const latencies: number[] = [];
  await runOperations<number>({
    clock,
    clients: 1,
    targetPerSecond: 100,
    next: counter(6),
    // Operation 1 stalls for 35 ms, the others take 1 ms.
    perform: (index) => clock.sleep(index === 1 ? 35 : 1),
    finish: (_, latencyMs) => latencies.push(latencyMs),
    isStopped: () => false,
  });
  t.deepEqual(latencies, [1, 35, 26, 17, 8, 1]);
});

test('a closed-loop load generator measures latency from the actual start of each operation', async (t) => {
  const clock = new FakeClock();
  const latencies: number[] = [];
  await runOperations<number>({
    clock,
    clients: 1,
    targetPerSecond: null,
    next: counter(3),
    perform: (index) => clock.sleep(index === 1 ? 35 : 1),
    finish: (_, latencyMs) => latencies.push(latencyMs),
    isStopped: () => false,
  });
  t.deepEqual(latencies, [1, 35, 1]);
});

for (const targetPerSecond of [null, 1000]) {
  const loop = targetPerSecond === null ? 'closed' : 'open';

  test(`the ${loop}-loop load generator runs every operation once, at most \`clients\` at a time`, async (t) => {
    const finished: number[] = [];
    let underWay = 0;
    let underWayMax = 0;
    const clock = new FakeClock();
    await runOperations<number>({
      clock,
      clients: 4,
      targetPerSecond,
      next: counter(100),
      perform: async () => {
        underWay += 1;
        underWayMax = Math.max(underWayMax, underWay);
        await clock.sleep(20);
        underWay -= 1;
      },
      finish: (operation) => finished.push(operation),
      isStopped: () => false,
    });
    t.deepEqual(
      finished.toSorted((a, b) => a - b),
      Array.from({ length: 100 }, (_, index) => index),
    );
    t.is(underWayMax, 4);
  });

  test(`the ${loop}-loop load generator reports failed operations and continues`, async (t) => {
    const failed: number[] = [];
    await runOperations<number>({
      clock: new FakeClock(),
      clients: 2,
      targetPerSecond,
      next: counter(10),
      perform: async (index) => {
        if (index % 3 === 0) throw new RingletError('RINGLET_TIMEOUT', 'late');
      },
      finish: (operation, _, error) => {
        if (error !== null) failed.push(operation);
      },
      isStopped: () => false,
    });
    t.deepEqual(failed, [0, 3, 6, 9]);
  });

  test(`the ${loop}-loop load generator rethrows an error from \`finish\` after draining in-flight operations`, async (t) => {
    let underWay = 0;
    const run = runOperations<number>({
      clock: new FakeClock(),
      clients: 3,
      targetPerSecond,
      next: counter(1000),
      perform: async () => {
        underWay += 1;
        await new Promise(setImmediate);
        underWay -= 1;
      },
      finish: (operation) => {
        if (operation === 10) throw new Error('broken');
      },
      isStopped: () => false,
    });
    await t.throwsAsync(run, { message: 'broken' });
    t.is(underWay, 0);
  });

  test(`the ${loop}-loop load generator starts no more operations once it is stopped`, async (t) => {
    let finishedCount = 0;
    await runOperations<number>({
      clock: new FakeClock(),
      clients: 2,
      targetPerSecond,
      next: counter(1000),
      perform: () => new Promise(setImmediate),
      finish: () => {
        finishedCount += 1;
      },
      isStopped: () => finishedCount >= 10,
    });
    t.true(finishedCount >= 10 && finishedCount <= 12);
  });
}

/** Reads the fields of a value. */
function decodeValue(value: Uint8Array): Map<string, Uint8Array> {
  const reader = new ByteReader(value);
  const fields = new Map<string, Uint8Array>();
  while (!reader.isAtEnd) {
    const name = reader.binaryString();
    fields.set(name, reader.blob());
  }
  return fields;
}
