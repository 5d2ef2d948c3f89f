/** `ringlet bench --compare` with a workload module for each side. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const LOAD = '--target 50 --warmup 0 --duration 3s';
const SET = `({ cluster, random }) => cluster.map('m').set('k' + random.int(1000), 1)`;

const moduleOf = (members = '', operations = `set: { run: ${SET} }`) =>
  `export default { operations: { ${operations} }, ${members} };`;

/** Saves the files, and returns the option that compares those that end in `.mts`. */
function compare(t: ExecutionContext, texts: Record<string, string>): string[] {
  const folder = temporaryFolder(t);
  const files = Object.entries(texts).map(([name, text]) => {
    const file = path.join(folder, name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, text);
    return file;
  });
  const modules = files.filter((file) => file.endsWith('.mts'));
  return ['--compare', modules.map((file) => `workload=${file}`).join(' ')];
}

async function bench(options: string, ...words: string[]) {
  const { status, stdout, stderr } = await runCommand([
    ...`bench --json ${options}`.split(' '),
    ...words,
  ]);
  return { status, stderr, ...JSON.parse(stdout || '{}') };
}

const simulate = (...words: string[]) => bench(`--simulated ${LOAD}`, ...words);

test.serial('each module runs its own operations, and a failed verify names it', async (t) => {
  const out = path.join(temporaryFolder(t), 'report.html');
  const twice = `twice: { run: async (context) => { await (${SET})(context); await (${SET})(context); } }`;
  const modules = compare(t, {
    'old/shop.mts': moduleOf(`verify: () => 'stock is negative'`),
    'new/shop.mts': moduleOf('', twice),
  });
  const { status, comparison, violations } = await simulate(...modules, '--out', out);
  t.is(status, 1);
  t.like(comparison, [
    { byOperation: { set: { operations: 150 }, twice: undefined } },
    { byOperation: { twice: { operations: 150 }, set: undefined } },
  ]);
  t.regex(violations.join(), /^workload=\S*old.shop.mts: verify\(\) failed: stock is negative.$/);
  const html = fs.readFileSync(out, 'utf8');
  t.regex(html, /<h1>Changing from .* raises the p50 of all operations/);
  t.regex(html, /Latency of set.*Latency of twice/s);
});

test.serial('the headline of a timeline mentions unchecked writes last', async (t) => {
  const out = path.join(temporaryFolder(t), 'report.html');
  const modules = compare(t, { 'a.mts': moduleOf(), 'b.mts': moduleOf() });
  await simulate(...modules, '--at', '1s heal', '--out', out);
  const headline = /<h1>No operations failed and the p99 .*; lost writes were not checked/;
  t.regex(fs.readFileSync(out, 'utf8'), headline);
});

test.serial('the headline of a timeline leaves lost writes to verify functions', async (t) => {
  const out = path.join(temporaryFolder(t), 'report.html');
  const text = moduleOf('verify() {}');
  await simulate(...compare(t, { 'a.mts': text, 'b.mts': text }), '--at', '1s heal', '--out', out);
  t.regex(fs.readFileSync(out, 'utf8'), /<h1>No operations failed and the p99 [^;<]*</);
});

test.serial('modules share neither a cluster nor the files that they import', async (t) => {
  const text = `import { names } from './state.mjs';
    import common from './state.cjs';
    ${moduleOf(`async setup({ cluster }) {
      const late = await (await import('./state.mjs')).importLate();
      for (const list of [names, common, late.names]) list.push('setup');
      await cluster.map('setups').update('count', (count = 0) => count + 1);
      console.log(names.length, common.length, late.names.length, await cluster.map('setups').get('count'));
    }`)}`;
  const modules = compare(t, {
    'a.mts': text,
    'b.mts': text,
    'state.mjs': `export const names = []; export const importLate = () => import('./late.mjs');`,
    'late.mjs': 'export const names = [];',
    'state.cjs': 'module.exports = [];',
  });
  const { status, stderr } = await bench('--threads 0 --warmup 0 --duration 0.2s', ...modules);
  t.is(status, 0);
  t.deepEqual(stderr.match(/^[\d ]+$/gm), ['1 1 1 1', '1 1 1 1']);
});

test.serial('an error names its module, also while the other module runs', async (t) => {
  const compile = 'WebAssembly.compile(Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0))';
  const cases = [
    [
      `import { failLater } from './shared.mjs'; ${moduleOf('setup: () => void failLater()')}`,
      /Workload a.mts: a callback failed at .*shared.mjs:1: late/,
    ],
    [
      moduleOf(
        '',
        `set: { run: async (context) => { await ${compile}; await (${SET})(context); } }`,
      ),
      /Workload a.mts: .*waited for real I\/O/,
    ],
    [
      moduleOf('operationTimeoutMs: 500', 'set: { run: () => new Promise(() => {}) }'),
      /Workload a.mts: operation "set" did not finish within 500 ms/,
    ],
  ] as const;
  for (const [text, message] of cases) {
    const { status, stderr } = await simulate(
      ...compare(t, {
        'a.mts': text,
        'b.mts': `import './shared.mjs'; ${moduleOf()}`,
        'shared.mjs': `export const failLater = () => setTimeout(() => { throw new Error('late'); }, 4500);`,
      }),
    );
    t.is(status, 2);
    t.regex(stderr, message);
  }
});

test.serial('modules with different instances get the same random faults', async (t) => {
  const modules = compare(t, {
    'a.mts': moduleOf('instances: 5, start() {}'),
    'b.mts': moduleOf('instances: 2, start() {}'),
  });
  const { sides } = await simulate(...modules, '--duration', '6s', '--at', '0s chaos');
  const [first, second] = sides.map(
    ({ timeline }: { timeline: { events: { command: string }[] } }) =>
      timeline.events.map(({ command }) => command),
  );
  t.regex(first.join(), /app-/);
  t.deepEqual(second, first);
  const { stderr } = await simulate(...modules, '--at', '1s kill app-5');
  t.regex(stderr, /with b.mts: .*app-5/);
});

test.serial('an SLO ranks the modules, and names one that lacks its operation', async (t) => {
  const slow = `slow: { run: () => new Promise((resolve) => setTimeout(resolve, 50)) }`;
  const modules = compare(t, { 'a.mts': moduleOf('', slow), 'b.mts': moduleOf() });
  t.like(await simulate(...modules, '--slo', 'p50<10ms'), {
    status: 0,
    sides: [{ slo: { met: false } }, { slo: { met: true } }],
  });
  t.regex((await simulate(...modules, '--slo', 'slow:p50<1s')).stderr, /which b.mts does not run/);
});

test.serial(
  'the printed command repeats a comparison, and a baseline covers each module',
  async (t) => {
    const baseline = path.join(temporaryFolder(t), 'baseline.json');
    const modules = compare(t, { 'a.mts': moduleOf(), 'b.mts': moduleOf() });
    const { command, fingerprint } = await simulate(...modules, '--save-baseline', baseline);
    t.notRegex(command, /workload=\/|--workload/);
    const words: string[] = command.match(/"[^"]*"|'[^']*'|\S+/g).slice(3, -2);
    const repeated = await bench(
      '--baseline',
      baseline,
      ...words.map((word) => word.replace(/^["']|["']$/g, '')),
    );
    t.like(repeated, { status: 0, fingerprint, baseline: { outcome: 'passed' } });

    const slower = `set: { run: (context) => (${SET})(context).then(() => (${SET})(context)) }`;
    fs.writeFileSync(modules[1]!.split('workload=').at(-1)!, moduleOf('', slower));
    const { metrics } = (await simulate(...modules, '--baseline', baseline)).baseline;
    const regressed = metrics.filter(({ verdict }: { verdict: string }) => verdict === 'regressed');
    t.true(regressed.length > 0);
    for (const { side } of regressed) t.regex(side, /b.mts$/);
  },
);

test.serial('a setting without a module needs --workload', async (t) => {
  const [flag, setting] = compare(t, { 'a.mts': moduleOf() });
  const words = [flag!, `default ${setting}`];
  t.regex(
    (await simulate(...words)).stderr,
    /Only some settings of --compare have a workload module/,
  );
  const other = compare(t, { 'b.mts': moduleOf() })[1]!.replace('workload=', '');
  t.like(await simulate(...words, '--workload', other), {
    status: 0,
    settings: { sides: [{ workload: 'b.mts' }, { workload: 'a.mts' }] },
  });
});
