/** The cost gate of `npm run bench -- simulated`. The check `costs` runs it on the unchanged source. */
import test from 'ava';
import { runProgram } from '../../bench/harness/run-program.ts';
import { type Change, changedEnvironment } from '../../bench/harness/source-changes.ts';
import {
  acceptCosts,
  type Baseline,
  type Costs,
  changesOf,
  describeChange,
  type Figures,
} from '../../bench/simulated/costs/baseline.ts';

const figures = { applicationBytes: 10_000, nodeBytes: 0, messages: 3, frames: 2, fsyncs: 0 };
const baseline: Baseline = { costs: { set: figures }, accepted: [] };

const runWith = (changed: Partial<Figures>): Costs => ({ set: { ...figures, ...changed } });
const failuresOf = (run: Costs, saved = baseline, hasAllocations = true): string[] =>
  changesOf(saved, run, hasAllocations).map(describeChange);

test('a rise of more than 10% fails, and so does a fall of more than 5%', (t) => {
  t.deepEqual(failuresOf(runWith({ applicationBytes: 11_000, messages: 3.3, nodeBytes: 9 })), []);
  t.deepEqual(failuresOf(runWith({ applicationBytes: 9500 })), []);
  t.deepEqual(failuresOf(runWith({ applicationBytes: 11_010, frames: 1.88, fsyncs: 0.01 })), [
    'set: application bytes rose from 10000 to 11010 (10.1%)',
    'set: frames fell from 2 to 1.88 (6.0%)',
    'set: fsyncs rose from 0 to 0.01',
  ]);
});

test('on another version of Node.js, only the counts are checked', (t) => {
  const run = runWith({ applicationBytes: 20_000, nodeBytes: 500, messages: 4 });
  t.deepEqual(failuresOf(run, baseline, false), ['set: messages rose from 3 to 4 (33.3%)']);
});

test('a rise or a new operation is accepted only with a reason, which the baseline keeps', (t) => {
  const run = runWith({ messages: 4 });
  for (const costs of [run, { set: figures, get: figures }])
    t.throws(() => acceptCosts(baseline, costs, ' '), { message: /needs a reason/ });
  const risen = acceptCosts(baseline, run, 'A witness gets each write.');
  t.deepEqual(failuresOf(run, risen), []);
  const fallen = acceptCosts(risen, baseline.costs as Costs, '');
  t.deepEqual(fallen, {
    costs: baseline.costs,
    accepted: [
      { reason: 'A witness gets each write.', rises: ['set: messages rose from 3 to 4 (33.3%)'] },
    ],
  });
});

test('small rises add up, even if other figures are accepted in between', (t) => {
  const saved = acceptCosts(baseline, runWith({ applicationBytes: 10_600, messages: 4 }), 'Why.');
  t.deepEqual(failuresOf(runWith({ applicationBytes: 11_200, messages: 4 }), saved), [
    'set: application bytes rose from 10000 to 11200 (12.0%)',
  ]);
});

function append(file: string, replace: string, added: string): Change {
  return { file, replace, by: `${replace} ${added}` };
}

/** Each change has a figure that none of the others affects. */
const waste: Readonly<Record<string, Change>> = {
  'cached get: application bytes': append(
    'lib/maps/api/public/cluster-map.ts',
    'async get(key: K, options: ReadOptions = noOptions): Promise<T | undefined> {',
    'globalThis.waste = new Array(50);',
  ),
  'uncached get: node bytes': append(
    'workers/storage/store/sqlite-store.ts',
    'get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {',
    'globalThis.waste = new ArrayBuffer(2048);',
  ),
  'set: messages': append(
    'lib/client/direct-writes.ts',
    'this.sent.add(requestId, batch);',
    'if (node === copies[0]?.owners[0]) link.send(address(), node, directPut({ ...message, requestId: ++this.lastId, copies: [] }));',
  ),
  'set: fsyncs': append(
    'workers/storage/wal/file-syncer.ts',
    'syncBlocking(): void {',
    'fs.fdatasyncSync(this.descriptor);',
  ),
};

test('an extra allocation, message or fsync fails the gate', async (t) => {
  const main = new URL('../../bench/simulated/main.ts', import.meta.url).pathname;
  const env = changedEnvironment(Object.values(waste));
  const { status, stdout, stderr } = await runProgram(main, ['costs'], { env });
  t.is(stderr, '');
  t.is(status, 1);
  for (const figure of Object.keys(waste)) t.regex(stdout, new RegExp(`^${figure} rose`, 'm'));
  t.notRegex(stdout, /^(cached get: node bytes|\w+ get: (messages|frames|fsyncs))/m);
  t.regex(stdout, /--accept --reason/);
});
