/** `ringlet bench --workload` in every mode, and with modules that are invalid, throw or hang. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { type CommandResult, runCommand } from '../helpers/command/command.ts';
import { projectFolder } from '../helpers/project/project-files.ts';

const SMALL = ['bench', '--durability=memory', '--threads=1', '--records=50', '--warmup=0'];
const BRIEF = '--duration=200ms';
const OPERATIONS = 'operations: { a: { run() {} } }';
const example = path.join(projectFolder, 'examples/bank-workload.ts');

// The name has characters that a file URL must escape.
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet workload #%-'));
save('package.json', '{ "type": "commonjs" }');

test.after.always(() => fs.rmSync(folder, { recursive: true, force: true }));

function save(name: string, text: string): string {
  const file = path.join(folder, name);
  fs.writeFileSync(file, text);
  return file;
}

function bench(file: string, ...flags: string[]): Promise<CommandResult> {
  return runCommand([...SMALL, `--workload=${file}`, ...flags]);
}

/** Returns a module whose only operation has this body, on line 2. */
function withOperation(body: string, members = ''): string {
  return `let calls = 0; export default { operations: { a: { async run({ cluster, state }) {\n${body} } } }, ${members} };`;
}

const withMembers = (members: string): string => `export default { ${OPERATIONS},\n${members} };`;
const withOperations = (operations: string): string =>
  `export default { operations: ${operations} };`;

test.serial('the operations of a custom workload run in proportion to their weights', async (t) => {
  const text = withOperations(
    '{ a: { weight: 9, run() {} }, b: { run() {} }, c: { weight: 0, run() {} } }',
  );
  const { status, stdout, stderr } = await bench(save('mix.js', text), BRIEF, '--seed=1', '--json');
  t.is(status, 0, stderr);
  const { operations, byOperation } = JSON.parse(stdout);
  t.true(Math.abs(byOperation.a.operations - 0.9 * operations) < 2 * Math.sqrt(operations));
  t.is(byOperation.c, undefined);
});

test.serial(
  'the example bank workload passes its verify() check after a node is killed',
  async (t) => {
    const { status, stdout, stderr } = await bench(example, '--duration=2s', '--at=1s kill b');
    t.is(status, 0, stderr);
    t.regex(stdout, /kill b/);
    t.regex(stdout, /transfer/);
  },
);

test.serial(
  '--compare runs the setup, verify and teardown hooks of a workload for each cluster',
  async (t) => {
    const text = withOperation(
      "if (state !== cluster) throw new Error('wrong state');",
      `setup: ({ cluster }) => (console.log('@setup'), cluster),
     verify: () => console.log('@verify'),
     teardown: ({ signal }) => console.log('@teardown', signal.aborted)`,
    );
    const { status, stdout, stderr } = await bench(
      save('sides.js', text),
      '--duration=1s',
      '--compare=nodes=3 nodes=4',
      '--json',
    );
    t.is(status, 0, stderr);
    t.notThrows(() => JSON.parse(stdout));
    t.deepEqual(
      stderr.match(/@.*/g)?.sort(),
      ['@setup', '@teardown true', '@verify'].flatMap((line) => [line, line]),
    );
  },
);

test.serial('an SLO search measures the operations of a custom workload', async (t) => {
  const text = withOperation('await new Promise((resolve) => setTimeout(resolve, 20));');
  const { status, stdout, stderr } = await bench(
    save('slow.js', text),
    BRIEF,
    '--slo=p50<10ms',
    '--json',
  );
  t.is(status, 1, stderr);
  t.is(JSON.parse(stdout).slo.maxOpsPerSecond, null);
});

for (const flags of [
  [BRIEF],
  ['--duration=1s', '--compare=nodes=3 nodes=4'],
  ['--duration=2s', '--at=1s kill b'],
]) {
  test.serial(
    `operation names that look like HTML or prototype keys are reported literally with ${flags.join(' ')}`,
    async (t) => {
      const names = ['<b>x', '__proto__', 'constructor'];
      const file = save(
        'names.js',
        withOperations(`{ ${names.map((name) => `'${name}': { run() {} }`)} }`),
      );
      const out = path.join(folder, 'names.html');
      const { status, stdout, stderr } = await bench(file, ...flags, '--json', `--out=${out}`);
      t.is(status, 0, stderr);
      for (const name of names) t.true(stdout.includes(`"${name}"`), name);
      const report = fs.readFileSync(out, 'utf8');
      for (const name of [/&(lt|#60);b&(gt|#62);x/, /__proto__/, /constructor/])
        t.true(name.test(report), `${name}`);
      t.false(/<b>x|native code|\[object /i.test(report));
    },
  );
}

save('helper.ts', 'export const weight: number = 2;');
const formats = {
  'typed.ts': `import { defineWorkload } from 'ringlet/bench';\nimport { weight } from './helper.ts';
    export default defineWorkload({ operations: { a: { weight, run(): void {} } } });`,
  'typed.mts': withMembers('setup(): void {}'),
  'required.cjs': `module.exports = require('ringlet/bench').defineWorkload({ ${OPERATIONS} });`,
  'compiled.js': `exports.__esModule = true; exports.default = { ${OPERATIONS} };`,
  'open-timer.mjs': withMembers('setup: () => setInterval(() => {}, 1000)'),
};
for (const [name, text] of Object.entries(formats)) {
  test.serial(
    `the workload module ${name} runs in a CommonJS project, and the command exits`,
    async (t) => {
      const { status, stdout, stderr } = await bench(save(name, text), BRIEF, '--json');
      t.is(status, 0, stderr);
      t.true(JSON.parse(stdout).byOperation.a.operations > 0);
    },
  );
}

test.serial(
  'a workload error whose cause is a RingletError is counted under that error code',
  async (t) => {
    const body =
      "if (calls++ % 2) throw new Error('failed', { cause: new RingletError('RINGLET_TIMEOUT', 'late') });";
    const file = save('cause.js', `import { RingletError } from 'ringlet';${withOperation(body)}`);
    const { stdout } = await bench(file, BRIEF, '--json');
    t.deepEqual(Object.keys(JSON.parse(stdout).errorsByCode), ['RINGLET_TIMEOUT']);
  },
);

for (const body of [
  "throw new Error('money is missing')",
  "return 'money is missing'",
  'return false',
]) {
  test.serial(`the command exits with 1 after "${body}" in verify()`, async (t) => {
    const { status, stdout, stderr } = await bench(
      save('verify.js', withMembers(`verify() { ${body} }`)),
      BRIEF,
    );
    t.is(status, 1);
    t.regex(stdout + stderr, /money\s+is\s+missing|returned\s+false/);
  });
}

test.serial(
  'notices report operations that wait for nothing and reads that find nothing',
  async (t) => {
    const text = `export default {
    async setup({ cluster }) { const map = cluster.map('m'); await map.set('a', 1); return map; },
    operations: {
      scan: { run: ({ state }) => state.entries() },
      cached: { run: ({ state }) => state.get('a') },
      absent: { weight: 9, run: ({ state }) => state.get('b') },
      dropped: { async run({ state }) { state.entries(); } },
    } };`;
    const { stdout } = await bench(save('idle.js', text), BRIEF, '--seed=1', '--json');
    const { notices } = JSON.parse(stdout);
    t.like(notices, [{ code: 'no-work' }, { code: 'not-found' }]);
    t.regex(notices[0].message, /"dropped"/);
  },
);

test.serial(
  'a run is invalid and is not saved if one of its operations always fails',
  async (t) => {
    const text = `let calls = 0; ${withOperations("{ a: { run() {} }, b: { run: ({ cluster }) => cluster.map('m').set('k', calls++ && 1n) } }")}`;
    const file = path.join(folder, 'invalid.json');
    const { status, stdout } = await bench(
      save('broken.js', text),
      // Each client starts an operation even on a slow machine, so `b` gets enough attempts.
      ...[BRIEF, '--clients=64', '--seed=1'],
      '--json',
      `--save-baseline=${file}`,
    );
    t.is(status, 1);
    t.regex(JSON.parse(stdout).failure, /"b" failed every time/);
    t.false(fs.existsSync(file));
  },
);

test.serial(
  'a baseline has the work of each operation, and a failed batch is an error',
  async (t) => {
    const text = `export default {
    async setup({ cluster }) {
      const bucket = cluster.bucket('b');
      const { context } = await bucket.set('k', new Uint8Array(1));
      await bucket.set('k', new Uint8Array(2));
      return { bucket, write: { type: 'delete', key: 'k', ifContext: context } };
    },
    operations: {
      read: { run: ({ state }) => state.bucket.getMany(['k', 'absent']) },
      write: { async run({ state }) { await state.bucket.batch([state.write]); } },
    } };`;
    const { status, stdout } = await bench(
      save('batch.js', text),
      BRIEF,
      '--seed=1',
      '--json',
      '--max-errors=0%',
    );
    const { errorsByCode, metrics } = JSON.parse(stdout);
    t.deepEqual([status, Object.keys(errorsByCode)], [1, ['RINGLET_CONTEXT_STALE']]);
    t.like(
      Object.fromEntries(
        metrics.map(({ name, value }: { name: string; value: number }) => [name, value]),
      ),
      { reads: 2, writes: 0, items: 1 },
    );
  },
);

const NEVER = 'new Promise(() => {})';
const badModules: readonly (readonly [name: string, text: string | null, message: RegExp])[] = [
  ['missing.js', null, /the file does not exist/],
  ['syntax.js', withMembers('a b'), /import failed at .*syntax\.js:2: Unexpected/],
  ['syntax.ts', withMembers('a b'), /import failed at .*syntax\.ts:2: /],
  ['import.js', "\nthrow new Error('two\\nlines');", /import\.js:2: two lines/],
  ['no-default.js', 'export const operations = {};', /no default export/],
  ['misspelled.js', withMembers('tearDown() {}'), /"tearDown"\. Did you mean `teardown`/],
  ['function.js', withOperations('{ a() {} }'), /"a" must be an object with the member `run`/],
  ['weight.js', withOperations('{ a: { weight: -1, run() {} } }'), /weight of operation "a".* -1/],
  ['zero.js', withOperations('{ a: { weight: 0, run() {} } }'), /sum of the weights/],
  ['many.js', withOperations('{ ...Array(65).fill({ run() {} }) }'), /1 and 64, but it is 65/],
  ['control.js', withOperations("{ '\\x1b': { run() {} } }"), /printable characters.*\\x1B/],
  ['setup.js', withMembers('setup() { null.a; }'), /setup\(\) failed at .*setup\.js:2: Cannot/],
  ['trial.js', withOperation("await cluster.map('m').get(null);"), /operation "a" failed/],
  [
    'null.js',
    withOperation('if (calls++ > 3) throw null;', 'teardown() { throw 1; }'),
    /"a" failed: it threw null/,
  ],
  [
    'stray.js',
    withOperation("Promise.reject(new Error('x'));"),
    /unawaited promise failed at .*:2: x/,
  ],
  [
    'callback.js',
    withOperation('await new Promise(() => setImmediate(() => null.a));'),
    /callback failed at .*:2: /,
  ],
  [
    'hang.js',
    withOperation(`if (calls++ === 3) await ${NEVER};`, 'operationTimeoutMs: 500'),
    /"a" did not finish within 500 ms/,
  ],
  [
    'loop.js',
    withOperation('for (;;);', 'operationTimeoutMs: 500'),
    /loop\.js:2 blocked the event loop/,
  ],
  ...['setup', 'verify', 'teardown'].map(
    (hook) =>
      [
        `${hook}-hang.js`,
        withMembers(`hookTimeoutMs: 500, ${hook}: () => ${NEVER}`),
        new RegExp(`${hook}\\(\\) did not finish.*hookTimeoutMs`),
      ] as const,
  ),
];
// A failure must end the run at once, unless it occurs after the run.
for (const [name, text, message] of badModules) {
  test.serial(`the faulty workload module ${name} fails with a one-line error`, async (t) => {
    const file = text === null ? path.join(folder, name) : save(name, text);
    const { status, stderr } = await bench(
      file,
      /^(verify|teardown)/.test(name) ? BRIEF : '--duration=1h',
    );
    t.regex(stderr, message);
    t.regex(stderr, /^ringlet: .*\n$/);
    t.is(status, 2);
  });
}

const READY = "process.getBuiltinModule('node:fs').writeSync(1, '@ready');";
const hangs = {
  'an import that hangs': `${READY} await ${NEVER};`,
  'an operation and a teardown that hang': withOperation(
    `if (calls++) { ${READY} await ${NEVER}; }`,
    `teardown: () => ${NEVER}`,
  ),
  'an endless loop': withOperation(
    `while (process.listeners('SIGINT').length > 0); ${READY} for (;;);`,
  ),
};
for (const [title, text] of Object.entries(hangs)) {
  test.serial(`Ctrl-C stops a workload module with ${title}`, async (t) => {
    const { status, stderr } = await runCommand(
      [...SMALL, `--workload=${save('stuck.mjs', text)}`],
      {
        signalAfter: { text: '@ready', signal: 'SIGINT' },
      },
    );
    // The status is null if the signal has killed the process.
    t.is(status ?? 130, 130, stderr);
  });
}
