/** A seed of a search gives the same result whatever has run before it, and a module sees the behavior of Node.js. */
import fs from 'node:fs';
import test from 'ava';
import { at, filesOf, run } from '../helpers/command/search.ts';

const short = ['--duration', '1s', ...at('0s rate 10')];
const write = "operations: { write: { run: ({ cluster }) => cluster.map('m').set('k', 1) } }";

const leaks = {
  'a package': {
    'app.mjs': `import shared from 'shared';
      export default { ${write}, verify: () => shared.pause().then(() => ++shared.count === 1) };`,
    'node_modules/shared/index.js': `const { setTimeout } = require('node:timers/promises');
      module.exports = { count: 0, pause: () => setTimeout(5) };`,
  },
  'a global variable': {
    'app.mjs': `globalThis.count ??= 0; export default { ${write}, verify: () => ++count === 1 };`,
  },
  'a CommonJS file': {
    'app.cjs': `const one = require('./one.cjs'); module.exports = { ${write}, verify: () => ++one.count === 1 };`,
    'one.cjs': "module.exports = require('./two.cjs');",
    'two.cjs': 'exports.count = 0;',
  },
  'the order of jobs': {
    'app.mjs': `import { JobQueue } from 'ringlet/jobs';
      export default {
        async setup({ cluster, signal }) {
          const [queue, order] = [new JobQueue(cluster, 'mail'), []];
          await queue.add('first');
          await queue.add('second', { delayMs: 200 });
          await new Promise((resolve) => setTimeout(resolve, 400));
          void queue.work((task) => void order.push(task), { signal });
          await queue.drain();
          return { queue, order };
        },
        operations: { add: { run: ({ state }) => state.queue.add('more') } },
        verify: ({ state }) => state.order[0] === 'first',
      };`,
  },
};

for (const [name, files] of Object.entries(leaks)) {
  test.serial(`a seed leaves nothing behind in ${name}`, async (t) => {
    const result = await run([
      'sim',
      '--workload',
      filesOf(t, files),
      '--seeds',
      '3',
      '--jobs',
      '1',
      ...short,
    ]);
    t.like(result, { status: 0, seeds: 3, failure: null }, result.stderr);
  });
}

test.serial('a failure that does not repeat in a new thread is reported as such', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `Math.runCount = (Math.runCount ?? 0) + 1;
      export default { ${write}, verify: () => Math.runCount === 1 };`,
  });
  const { status, stderr, failure } = await run([
    'sim',
    '--workload',
    file,
    '--seeds',
    '2',
    '--jobs',
    '1',
    ...short,
  ]);
  t.like({ status, failure }, { status: 1, failure: { seed: 1, isReproducible: false, tried: 0 } });
  t.regex(stderr, /did not repeat in a new thread/);
});

test.serial(
  'dates, random bytes and timers behave in virtual time as they do on threads',
  async (t) => {
    const file = filesOf(t, {
      'app.mjs': `import crypto from 'node:crypto';
      import fs from 'node:fs';
      import { promisify } from 'node:util';
      export default { ${write}, async verify() {
        const fired = [];
        clearTimeout(Number(setTimeout(() => fired.push('by ID'), 10)));
        const cleared = setTimeout(() => fired.push('refreshed'), 10);
        clearTimeout(cleared);
        cleared.refresh();
        await new Promise((resolve) => setTimeout(resolve, 50));
        const part = crypto.randomFillSync(new Uint32Array(4), 1, 2);
        const whole = await promisify(crypto.randomFill)(Buffer.alloc(8));
        fs.appendFileSync(import.meta.filename + '.log', [part, whole.toString('hex'), crypto.randomUUIDv7?.(), performance.timeOrigin] + '\\n');
        return fired.join() || (new Date().constructor === Date && part.map((one) => one > 0).join('') === '0110');
      } };`,
    });
    for (let count = 0; count < 2; count++)
      t.like(await run(['sim', '--workload', file, '--seed', '1', ...short]), {
        status: 0,
        failure: null,
      });
    const [first, second] = fs.readFileSync(`${file}.log`, 'utf8').split('\n');
    t.is(first, second);
  },
);

test.serial('an operation has hung only if it does not finish without faults either', async (t) => {
  const search = (exit: string) =>
    run([
      ...[
        'sim',
        '--seed',
        '1',
        '--duration',
        '1s',
        ...at('0s rate 20', '0.3s kill a,b,c,d'),
        '--workload',
      ],
      filesOf(t, {
        'app.mjs': `export default { operationTimeoutMs: 2000, operations: { write: { async run({ cluster }) {
          for (let hasFailed = false; ; await new Promise((resolve) => setTimeout(resolve, 500))) {
            const isWritten = await cluster.map('m').set('k', 1).then(() => true, () => false);
            hasFailed ||= !isWritten;
            if (${exit}) return;
          }
        } } } };`,
      }),
    ]);
  t.like(await search('isWritten'), { status: 0, failure: null });
  t.regex((await search('!hasFailed')).failure.message, /operation "write" did not finish/);
});

test.serial('an unhandled rejection of a call repeats when its story is recorded', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `export default { ${write}, setup({ cluster }) { setInterval(() => cluster.map('m').set('beat', 1), 100); } };`,
  });
  const { failure } = await run([
    'sim',
    '--workload',
    file,
    '--seed',
    '1',
    ...short,
    ...at('0.3s kill a,b,c,d'),
  ]);
  t.like(failure, { kind: 'error', isReproducible: true });
});

test.serial(
  'a benchmark limits the time of an operation during a fault, and a search does not',
  async (t) => {
    const file = filesOf(t, {
      'app.mjs': `export default { operationTimeoutMs: 1000, ${write} };`,
    });
    const options = [
      '--workload',
      file,
      '--duration',
      '5s',
      ...at('0s rate 10', '0.5s freeze a,b,c,d', '4s thaw a,b,c,d'),
    ];
    t.regex(
      (await run(['bench', '--simulated', ...options])).stderr,
      /did not finish within 1000 ms/,
    );
    t.like(await run(['sim', '--seed', '1', ...options]), { status: 0, failure: null });
  },
);
