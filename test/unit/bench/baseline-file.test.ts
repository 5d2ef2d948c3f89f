/** Reading and saving the baselines of benchmarks, and checking their settings. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { metricLabels } from '../../../lib/benchmarking/run/metric.ts';
import {
  compareWithBaseline,
  describeCheck,
} from '../../../lib/benchmarking/verdicts/baseline/check.ts';
import {
  RESULT_FORMAT,
  readBaseline,
  saveBaseline,
} from '../../../lib/benchmarking/verdicts/baseline/file.ts';
import { checkSameSettings } from '../../../lib/benchmarking/verdicts/baseline/settings.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { InputError } from '../../../lib/terminal/exit.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const archived = (format: number) =>
  fs.readFileSync(
    new URL(`../../data/bench-result-format-${format}.json`, import.meta.url),
    'utf8',
  );
const text = archived(1);
const second = archived(2);
const sample = JSON.parse(text);
const changed = (fields: object) => JSON.stringify({ ...sample, ...fields });
const inputError = (message: RegExp) => ({ instanceOf: InputError, message });

function fileWith(t: ExecutionContext, content: string | Buffer): string {
  const file = path.join(temporaryFolder(t), 'baseline.json');
  fs.writeFileSync(file, content);
  return file;
}

test('a baseline of format 1 is read and replaced with a byte order mark and CRLF', async (t) => {
  const marked = `\ufeff${text.replaceAll('\n', '\r\n')}`;
  for (const content of [text, marked]) {
    const file = fileWith(t, content);
    t.deepEqual((await readBaseline(file)).metrics, sample.metrics);
    saveBaseline(file, { ...sample, settings: { clients: 1 } });
    t.deepEqual((await readBaseline(file)).settings, { clients: 1 });
    t.deepEqual(fs.readdirSync(path.dirname(file)), ['baseline.json']);
  }
});

test('a baseline of format 2 has error rates, and those of format 1 come from its counts', async (t) => {
  const byOperation = { visit: { operations: 200, errors: 10 } };
  for (const [content, side, value] of [
    [second, '', 0],
    [changed({ byOperation }), '', 0.05],
    [changed({ settings: { target: 5 }, slo: { steps: [{ byOperation }] } }), '', 0.05],
    [changed({ comparison: [{ label: 'A', byOperation }] }), 'A', 0.05],
    [changed({ sides: [null, { label: 'B', byOperation }] }), 'B', 0.05],
  ] as const) {
    const { metrics } = await readBaseline(fileWith(t, content));
    t.like(metrics.at(-1), { side, operation: 'visit', name: 'errorShare', value });
  }
});

test('the archived baseline of the current format is read with all its metrics', async (t) => {
  const current = archived(RESULT_FORMAT);
  const { metrics } = await readBaseline(fileWith(t, current));
  const stored = JSON.parse(current);
  t.is(stored.format, RESULT_FORMAT);
  t.deepEqual(metrics, [...stored.metrics, ...stored.workMetrics]);
  // Earlier releases cannot read a new metric, so it requires a new format and a new archive.
  t.deepEqual([RESULT_FORMAT, Object.keys(metricLabels).length], [5, 24]);
});

test('a baseline of format 3 is compared without the counters that it lacks', async (t) => {
  const baseline = await readBaseline(fileWith(t, archived(3)));
  const calls = { ...baseline.metrics[0]!, operation: 'READ', name: 'calls', value: 1 } as const;
  const { passed, metrics } = compareWithBaseline(baseline, [...baseline.metrics, calls]);
  t.like([passed, metrics.at(-1)], [true, { name: 'calls', verdict: 'not compared' }]);
});

test('an unusable baseline is rejected with the reason', async (t) => {
  for (const [content, message] of [
    ['', /is empty/],
    [text.slice(0, 200), /truncated/],
    ['{"format":1,"settings":{}}', /not a result/],
    [JSON.stringify({ settings: sample.settings }), /earlier release/],
    [changed({ format: 6, settings: 0 }), /format 6.*newer release/],
    [changed({ failure: 'The load failed.' }), /results are invalid/],
    [changed({ interrupted: true }), /interrupted/],
    [changed({ metrics: undefined }), /no measurements/],
    [changed({ metrics: [{ ...sample.metrics[0], value: 0 }] }), /no measurements/],
    [text.replace('"p50"', '"constructor"'), /"metrics" is missing or damaged/],
  ] as const) {
    await t.throwsAsync(readBaseline(fileWith(t, content)), inputError(message));
  }
  const directory = temporaryFolder(t);
  await t.throwsAsync(readBaseline(directory), inputError(/directory/));
  await t.throwsAsync(readBaseline(path.join(directory, 'x')), inputError(/does not exist/));
});

test('saving a baseline never overwrites an unrelated file or stores an interrupted run', (t) => {
  for (const [content, interrupted] of [
    ['{"name":"app"}', false],
    ['notes', false],
    [text, true],
  ] as const) {
    const file = fileWith(t, content);
    t.throws(() => saveBaseline(file, { ...sample, interrupted }), inputError(/Cannot save/));
    t.is(fs.readFileSync(file, 'utf8'), content);
  }
  t.throws(() => saveBaseline(temporaryFolder(t), sample), inputError(/directory/));
});

test('the baseline check reports each setting that differs, except the seed and the source', async (t) => {
  const baseline = await readBaseline(fileWith(t, text));
  const same = { ...sample.settings, seed: 2, source: 'x', target: Infinity, added: null };
  checkSameSettings(baseline, same);
  t.throws(
    () => checkSameSettings(baseline, { ...same, target: 5, replication: { n: 3, r: 1, w: 2 } }),
    inputError(/: target was not set and is now 5; replication\.r was 2 and is now 1\. /),
  );
});

test('the memory budget of an earlier baseline comes from its command', async (t) => {
  const saved = JSON.parse(second);
  const command = `${saved.command} --memory-budget 1000`;
  const baseline = await readBaseline(fileWith(t, JSON.stringify({ ...saved, command })));
  const same = { ...saved.settings, memoryBudget: 1000, partitions: 64, sides: [{}] };
  checkSameSettings(baseline, same);
  t.throws(
    () => checkSameSettings(baseline, { ...same, memoryBudget: null }),
    inputError(/: memoryBudget was 1000 and is now not set\. /),
  );
});

test('a randomly corrupted baseline gives an input error or a readable comparison', async (t) => {
  const seed = Number(process.env.RINGLET_SEED ?? 1);
  const random = new Prng(seed);
  const values = [undefined, null, -1, 0, 1e308, 5e-324, '\x1b[2J', [], [null], { toString: 1 }];
  const file = fileWith(t, '');
  for (let round = 0; round < 300; round++) {
    const damage = (key: string, value: unknown) =>
      key !== '' && random.int(40) === 0 ? random.pick(values) : value;
    const original =
      round % 2 === 0 ? sample : { ...sample, format: 2, metrics: JSON.parse(second).metrics };
    const bytes = Buffer.from(JSON.stringify(original, damage));
    if (round % 3 === 0) bytes[random.int(bytes.length)] = random.int(256);
    fs.writeFileSync(file, bytes);
    try {
      const baseline = await readBaseline(file);
      const shown = JSON.stringify(describeCheck(compareWithBaseline(baseline, original.metrics)));
      if (/NaN|Infinity|undefined|(?<!\\)\\u001b/.test(shown)) throw new Error(shown);
      checkSameSettings(baseline, sample.settings);
    } catch (error) {
      t.true(error instanceof InputError, `seed ${seed}, round ${round}: ${error}`);
    }
  }
});

test('a baseline of format 4 is read with all its metrics', async (t) => {
  const stored = JSON.parse(archived(4));
  const { metrics } = await readBaseline(fileWith(t, archived(4)));
  t.deepEqual(metrics, [...stored.metrics, ...stored.workMetrics]);
});
