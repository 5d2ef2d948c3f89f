/** An instance has its own `process` and its own modules, and a search checks that it recovers. */
import test, { type ExecutionContext } from 'ava';
import { at, filesOf, run } from '../helpers/command/search.ts';

const write = "cluster.map('m').set('k', 1)";
const operations = `operations: { write: { run: ({ cluster }) => ${write} } }`;

async function search(
  t: ExecutionContext,
  files: Record<string, string>,
  words: string[] = [],
  env = {},
) {
  const seeds = words.includes('--seeds') ? [] : ['--seed', '1'];
  const options = [...seeds, '--duration', '2s', ...at('0s rate 10'), ...words];
  return run(['sim', '--workload', filesOf(t, files), ...options], env);
}

async function passes(
  t: ExecutionContext,
  files: Record<string, string>,
  words: string[] = [],
  env = {},
) {
  const result = await search(t, files, words, env);
  t.like(result, { status: 0, failure: null }, result.failure?.message ?? result.stderr);
}

test.serial('signals, handlers and the exit belong to one instance', (t) =>
  passes(t, {
    'app.mjs': `export default {
      instances: 2,
      setup: () => ({ lines: [] }),
      start({ state }) {
        const note = (text) => state.lines.push(process.pid + ' ' + text);
        process.on('exit', (code) => note('exit ' + code));
        process.on('unhandledRejection', (error) => note(error.message));
        if (process.pid === 1001) process.on('SIGTERM', () => (note('signal'), process.exit(3)));
        if (process.pid < 1003) setTimeout(() => process.kill(process.pid), 300);
        if (process.pid === 1003) Promise.reject(new Error('rejection'));
        try {
          if (process.pid === 1004) process.kill(1003, 0);
        } catch (error) {
          note(error.code);
        }
      },
      ${operations},
      verify: ({ state }) => \`\${state.lines}\` === '1001 signal,1001 exit 3,1003 rejection,1004 ESRCH' || \`\${state.lines}\`,
    };`,
  }),
);

test.serial('an exit outside the instances makes a module invalid', async (t) => {
  const file = filesOf(t, {
    'app.mjs': 'export default { operations: { a: { run: () => process.exit(0) } } };',
  });
  for (const words of [['sim'], ['bench', '--duration', '0.2s']]) {
    const { status, stderr } = await run([...words, '--workload', file]);
    t.is(status, 2);
    t.regex(stderr, /app.mjs:1 called process.exit\(\)/);
  }
});

test.serial('each instance and each seed gets new copies of modules in any format', (t) =>
  passes(
    t,
    {
      'app.mjs': `import barrel from './barrel.cjs';
        export default { instances: 2, ${operations}, async start({ load }) {
          const counts = [barrel.one, ...(await (await load('./service.js')).count())];
          if (counts.join() !== '1,1,2,1,1') throw new Error(counts.join());
        } };`,
      'package.json': '{ "type": "commonjs" }',
      'barrel.cjs': "module.exports = require('./one.cjs');",
      'one.cjs': 'exports.one = 1;',
      'service.js': `/* Usage:
        import { count } from './service.js'; */
        exports.count = async () => [require('./counter.mjs').next(), (await import('./counter.mjs')).next(),
          require('./default.mjs').default(), (await import('./minified.js')).next()];`,
      'counter.mjs': 'let count = 0; export const next = () => ++count;',
      'default.mjs': 'let count = 0; export default () => ++count;',
      'minified.js': 'let n=0;const next=()=>++n;export{next}',
    },
    ['--seeds', '2', '--jobs', '1'],
  ),
);

test.serial('a mock in a field, a map or a set outlives its caller', (t) =>
  passes(
    t,
    {
      'app.mjs': `class Charges {
          #pending;
          create = () => (this.#pending ??= new Promise((resolve) => setTimeout(resolve, 300)).then(() => (this.#pending = null)));
        }
        class Provider { all = [new Charges(), new Map([['a', new Charges()]]), new Set([new Charges()])]; }
        export default {
          operationTimeoutMs: 3000,
          setup: () => {
            const state = { provider: new Provider(), tickCount: 0 };
            return Object.assign(state, { timer: setInterval(() => state.tickCount++, 100) });
          },
          start() {},
          operations: { pay: { async run({ state, cluster }) {
            const [field, map, set] = state.provider.all;
            await Promise.all([field, map.get('a'), ...set].map((one) => one.create()));
            await ${write};
          } } },
          verify: ({ state }) => state.tickCount > 10,
        };`,
    },
    at('0.45s restart app-1'),
  ),
);

test.serial('the threads of a search inherit the options of Node.js', (t) =>
  passes(
    t,
    {
      'app.mts': `enum State { Paid }\nexport default { ${operations}, verify: () => State.Paid === 0 };`,
    },
    [],
    { NODE_OPTIONS: '--experimental-transform-types' },
  ),
);

test.serial('an instance that keeps a rejected promise has not recovered', async (t) => {
  const files = {
    'app.mjs': `export default {
      start: ({ cluster }) => ({ settings: cluster.map('m') }),
      operations: { view: { run: ({ instance }) => (instance.loaded ??= instance.settings.set('k', 1)) } },
    };`,
  };
  const { status, failure } = await search(t, files, at('0.5s kill a,b,c,d', '0.6s restart app-1'));
  t.like({ status, failure }, { status: 1, failure: { kind: 'recovery' } });
});

test.serial('an operation whose keys are all taken has recovered', (t) =>
  passes(t, {
    'app.mjs': `export default {
      setup: ({ cluster }) => cluster.map('users', { indexes: { name: { fields: ['name'], unique: true } } }),
      operations: { signUp: { run: ({ state }) => state.set(crypto.randomUUID(), { name: 'ann' }) } },
    };`,
  }),
);

test.serial('no operation runs after verify, which may stop the application', (t) =>
  passes(
    t,
    {
      'app.mjs': `export default {
        setup: () => ({ isOver: false }),
        operations: { write: { run: ({ cluster, state }) => (state.isOver ? Promise.reject(new Error()) : ${write}) } },
        verify: ({ state }) => (state.isOver = true),
      };`,
    },
    at('0.5s kill a,b,c,d'),
  ),
);

test.serial('a story has no fault that was not due, and no write that was not sent', async (t) => {
  const early = await search(
    t,
    {
      'app.mjs': `export default { operations: { slow: { async run({ cluster }) {
        await ${write};
        await new Promise((resolve) => setTimeout(resolve, 1500));
        throw new Error('It is broken.');
      } } } };`,
    },
    at('1s kill b'),
  );
  t.deepEqual(early.failure.story.sections[0].rows, []);
  const paused = await search(
    t,
    {
      'app.mjs': `export default {
        instances: 2,
        start: ({ cluster }) => cluster.map('prices'),
        operations: { fill: { run: ({ instance }) => instance.get('tea').then(() => instance.set('tea', 1)) } },
        verify: () => '"tea" is wrong',
      };`,
    },
    ['--clients', '1', ...at('0s freeze app-1 before call 2')],
  );
  t.notRegex(`${paused.failure.story.observations}`, /on app-1 (wrote|can have written)/);
});

test.serial('shrinking can be limited and switched off', async (t) => {
  const files = { 'app.mjs': `export default { ${operations}, verify: () => false };` };
  const [off, limited] = await Promise.all(
    [['--no-shrink'], ['--shrink-time', '1ms']].map((words) =>
      search(t, files, ['--seeds', '1', ...words]),
    ),
  );
  t.deepEqual([off.failure.tried, limited.failure.tried], [0, 1]);
  t.regex(limited.stderr, /Shrinking has stopped/);
  t.true(limited.failure.story.sections.length > 0);
});
