/** The logic of `ringlet bench --at`: the loss check, the series, the event player and the chart. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { defaultDurationOf, readTimeline } from '../../../lib/benchmarking/plan/events.ts';
import { timelineChartOf } from '../../../lib/benchmarking/report/timeline/chart.ts';
import { Series } from '../../../lib/benchmarking/run/timeline/series.ts';
import {
  FAILED_RANGE_COUNT_MAX,
  RecordHistory,
} from '../../../lib/benchmarking/workloads/consistency/record-history.ts';
import {
  type StoredRecord,
  WriteTracker,
} from '../../../lib/benchmarking/workloads/consistency/write-tracker.ts';
import { delayOf, Player } from '../../../lib/faults/player.ts';
import '../../helpers/runner/same-cases.ts';
import { drawFigure } from '../../../lib/benchmarking/charts/line-chart.ts';

interface Write {
  readonly number: number;
  readonly start: number;
  acknowledged: number | null;
}

const steps = fc.array(fc.tuple(fc.constantFrom('start', 'acknowledge', 'fail'), fc.nat()), {
  maxLength: 60,
  size: 'max',
});

testProp(
  'the bounded write history detects the same lost writes as a model that keeps every write',
  [steps],
  (t, script) => {
    const history = new RecordHistory(1);
    const writes: Write[] = [];
    const inFlight: Write[] = [];
    for (const [time, [step, choice]] of script.entries()) {
      if (step === 'start' || inFlight.length === 0) {
        history.start(time + 1);
        writes.push({ number: time + 1, start: time, acknowledged: null });
        inFlight.push(writes.at(-1)!);
        continue;
      }
      const write = inFlight.splice(choice % inFlight.length, 1)[0]!;
      if (step === 'fail') history.fail(write.number);
      else {
        history.acknowledge(write.number, time);
        write.acknowledged = time;
      }
    }
    for (const { number } of inFlight) history.fail(number);
    const acknowledged = writes.filter((write) => write.acknowledged !== null);
    t.is(history.hasLostWrite([]), acknowledged.length > 0);
    for (const found of writes) {
      const isLost = acknowledged.some(({ start }) => start > (found.acknowledged ?? Infinity));
      t.is(history.hasLostWrite([found.number]), isLost);
    }
  },
);

test('the write history stays bounded, and never reports data loss when a failed write was applied', (t) => {
  const history = new RecordHistory(1);
  const failed: number[] = [];
  for (let round = 0; round < 1000; round++) {
    const write = 2 * round + 1;
    failed.push(write);
    history.start(write);
    history.fail(write);
    history.start(write + 1);
    history.acknowledge(write + 1, round);
  }
  t.is(history.size, FAILED_RANGE_COUNT_MAX + 1);
  t.false(failed.some((write) => history.hasLostWrite([write])));
});

test('the loss check finds missing, stale and foreign values, and accepts siblings', async (t) => {
  const written: Uint8Array[] = [];
  const write = async (value: Uint8Array) => written.push(value) > 0;
  const check = new WriteTracker();
  const value = new Uint8Array(3);
  for (const key of ['current', 'siblings', 'stale', 'foreign', 'missing']) {
    await check.write(key, value, write);
    await check.write(key, value, write);
  }
  const otherRun = new WriteTracker();
  await otherRun.write('foreign', value, write);
  await otherRun.write('foreign', value, write);
  async function* records(): AsyncGenerator<StoredRecord> {
    yield ['current', [written[1]!]];
    yield ['siblings', [written[2]!, written[3]!]];
    yield ['stale', [written[4]!]];
    yield ['foreign', [written[11]!]];
    yield ['never written', [value]];
  }
  t.deepEqual(await check.check(records()), {
    acknowledgedWrites: 10,
    checkedRecords: 5,
    lostWrites: 3,
    missingRecords: 1,
    isComplete: true,
    lostKeys: ['missing', 'stale', 'foreign'],
  });
});

test('the benchmark time series reports idle seconds, and adds a short overrun to the last second', (t) => {
  const series = new Series(3, () => {});
  series.record(0.5, 1, false);
  series.record(2.5, 1, true);
  series.record(3.1, 1, false);
  series.finish(3.1);
  t.like(series.points, [
    { atSeconds: 0, seconds: 1, opsPerSecond: 1, p99: 1 },
    { atSeconds: 1, seconds: 1, opsPerSecond: 0, p99: null },
    { atSeconds: 2, seconds: 1.1, operations: 2, errors: 1 },
  ]);
  t.is(series.points.length, 3);
});

test('the time series shows a constant rate as constant, however long the backlog drains', (t) => {
  for (const count of [300, 320, 370, 401, 560]) {
    const series = new Series(3, () => {});
    for (let index = 0; index < count; index++) series.record(index / 100, 1, false);
    series.finish(count / 100);
    const rates = series.points.map(({ opsPerSecond }) => opsPerSecond);
    t.deepEqual(rates, new Array(Math.round(count / 100)).fill(100));
  }
});

test('the latencies of the time series exclude failed operations', (t) => {
  const series = new Series(2, () => {});
  series.record(0.1, 2, false);
  for (const seconds of [0.2, 0.3, 1.5]) series.record(seconds, 0.1, true);
  series.finish(2);
  t.like(series.points, [
    { operations: 3, opsPerSecond: 1, p50: 2 },
    { operations: 1, opsPerSecond: 0, p50: null },
  ]);
});

test('a long series merges its points, and keeps its counts and latency spikes', (t) => {
  let secondCount = 0;
  const series = new Series(64, () => secondCount++, 8);
  for (let second = 0; second < 64; second++) series.record(second, second === 9 ? 2 : 1, false);
  series.finish(64);
  t.is(secondCount, 64);
  t.deepEqual(
    series.points.map(({ atSeconds, operations, p99 }) => [atSeconds, operations, p99]),
    [0, 8, 16, 24, 32, 40, 48, 56].map((start) => [start, 8, start === 8 ? 2 : 1]),
  );
});

test('the fault timeline records delayed, failed and skipped events, and does not wait for repair', async (t) => {
  const at = ['1 repair', '2 restart a', '3 kill b', '9 heal'];
  const player = new Player((await readTimeline({ at }))!);
  const repair = Promise.withResolvers<void>();
  let now = 0;
  await player.play({
    nowSeconds: () => now,
    hasEnded: () => now >= 8,
    async sleep(seconds) {
      now += seconds;
    },
    async execute({ name }) {
      if (name === 'repair') await repair.promise;
      if (name === 'restart') now += 3;
      if (name !== 'kill') return;
      repair.resolve();
      throw new Error('refused');
    },
  });
  t.deepEqual(
    player.reports.map((report) => [report.startedSeconds, delayOf(report), report.error]),
    [
      [1, null, null],
      [2, null, null],
      [5, 2, 'refused'],
      [null, null, null],
    ],
  );
});

test('the fault timeline finishes without waiting for a repair that is still running', async (t) => {
  const player = new Player((await readTimeline({ at: ['0 repair'] }))!);
  const repair = Promise.withResolvers<void>();
  await player.play({
    nowSeconds: () => 0,
    hasEnded: () => false,
    sleep: async () => {},
    execute: () => repair.promise,
  });
  t.is(player.reports[0]!.finishedSeconds, null);
  setImmediate(repair.resolve);
  await player.drain();
  t.is(player.reports[0]!.finishedSeconds, 0);
});

test('a timeline file can have comments, any order, a byte order mark and CRLF', async (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-timeline-'));
  t.teardown(() => fs.rmSync(directory, { recursive: true }));
  const timeline = path.join(directory, 'faults.txt');
  fs.writeFileSync(timeline, '\ufeff# Faults\r\n1m\theal # again\r\n\r\n500ms kill b');
  const events = (await readTimeline({ timeline, at: ['0.5 restart b'] }))!;
  t.deepEqual(
    events.map(({ atSeconds, command }) => `${atSeconds} ${command}`),
    ['0.5 kill b', '0.5 restart b', '60 heal'],
  );
  t.is(defaultDurationOf(events), 70);
  fs.writeFileSync(timeline, '1s heal\nkill b');
  await t.throwsAsync(readTimeline({ timeline }), { message: /^Line 2 of .*must have a time/ });
});

test('the chart escapes commands, and can be drawn without any operation', (t) => {
  const series = new Series(1, () => {});
  series.finish(1);
  const events = [{ command: 'backup <b>', startedSeconds: 0.5 }];
  const { text } = drawFigure(timelineChartOf({ series: series.points, events }, 'Title'));
  t.true(text.includes('backup &lt;b&gt;'));
  t.notRegex(text, /<b>|NaN|Infinity|undefined/);
});
