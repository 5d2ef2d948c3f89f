/** Runs each disturbance of I37, and tests that the calls which it holds up do not delay the other calls of their client. */
import test from 'ava';
import { seed } from '../../helpers/runner/seed.ts';
import { drawScenario } from '../../simulator/bulk/bystander-scenario.ts';
import { DISTURBANCES, type Disturbance } from '../../simulator/bulk/disturbances.ts';
import { runBystanders } from '../../simulator/bulk/run-bystanders.ts';

const SIZE = 600;
const LARGE_SIZE = 5_000;
const LARGE = [
  'frozen: gets',
  'frozen: sets',
  'frozen: listings',
  'split: callback transactions',
  'hot key: slow transactions',
  'hot key: writes wait for a reservation',
  'idle: transactions',
];

function testDisturbance(name: string, size: number, suffix = ''): void {
  test(`bystanders keep their latency beside "${name}" of size ${size}${suffix}`, async (t) => {
    t.log(`seed ${seed}`);
    const { violation, heldCount } = await runBystanders(drawScenario(seed, { [name]: size }));
    t.is(violation?.message, undefined, violation?.story.join('\n'));
    // These disturbances hold up a single call, whatever their size.
    const heldCountMin = /^import:|a set followed by/.test(name) ? 1 : size / 4;
    t.true(heldCount >= heldCountMin, `only ${heldCount} calls were held up`);
  });
}

for (const { name } of DISTURBANCES) testDisturbance(name, SIZE);
for (const name of LARGE) testDisturbance(name, LARGE_SIZE, ' [slow]');

test('gets that follow a whole window of sets do not have to discover a split again', async (t) => {
  const scenario = drawScenario(1902, { 'split: sets': SIZE, 'split: gets': SIZE });
  const { violation } = await runBystanders({ ...scenario, partitions: 64, delayMs: 550 });
  t.is(violation?.message, undefined, violation?.story.join('\n'));
});

test('a write does not queue behind the scans of many listings during a split', async (t) => {
  const scenario = drawScenario(69, { 'split: listings': 700, 'split: updates': SIZE });
  const { violation } = await runBystanders({ ...scenario, partitions: 32, delayMs: 600 });
  t.is(violation?.message, undefined, violation?.story.join('\n'));
});

test('a run without a disturbance passes, and depends only on its seed', async (t) => {
  t.log(`seed ${seed}`);
  const report = await runBystanders(drawScenario(seed, {}));
  t.like(report, { violation: null, heldCount: 0 });
  t.deepEqual(await runBystanders(drawScenario(seed, {}), { trace: () => {} }), report);
});

const violations: [problem: string, start: Disturbance['start'], message: RegExp][] = [
  [
    'a late bystander',
    ({ client, time }) => void Object.assign(client, { snapshot: () => time.sleep(1_000) }),
    /^with "sample" of size 1, the snapshot in the map "disturbed" took 1000 ms instead of \d+ ms/,
  ],
  [
    'a failed call on healthy items',
    ({ mustSucceed }) => mustSucceed(Promise.reject(new Error('rejected'))),
    /a call of "sample" failed on healthy items: rejected$/,
  ],
  [
    'a call that never ends',
    ({ mustEnd }) => mustEnd(new Promise(() => {})),
    /a call of "sample" never ended$/,
  ],
];

for (const [problem, start, message] of violations) {
  test(`the workload reports ${problem}`, async (t) => {
    t.log(`seed ${seed}`);
    const disturbances = [{ name: 'sample', size: 1, start }];
    const { violation } = await runBystanders({ ...drawScenario(seed, {}), disturbances });
    t.regex(violation?.message ?? '', message);
  });
}
