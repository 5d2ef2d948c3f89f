/** A module with `start` runs as instances, which a search kills, pauses and skews. */
import test, { type ExecutionContext } from 'ava';
import { at, bugOf, filesOf, run, wordsOf } from '../helpers/command/search.ts';

const bugs = {
  crash: { event: /^\S+ kill app-/, words: [] },
  'paused-lock': { event: /^\S+ freeze app-/, words: [] },
  'local-lock': { event: /^$/, words: [] },
  skew: { event: /^\S+ skew app-/, words: [...at('0s chaos skew'), '--duration', '10s'] },
};

for (const [name, { event, words }] of Object.entries(bugs)) {
  test.serial(`the bug "${name}" is found, shrunk and repeated, and its fix passes`, async (t) => {
    const search = ['sim', '--workload', bugOf(`instances/${name}`), ...words];
    const { status, failure } = await run([...search, '--seeds', '50']);
    t.like({ status, failure }, { status: 1, failure: { isReproducible: true } });
    t.true(failure.events.length <= 4, `${failure.events}`);
    t.regex(failure.events.join('\n'), event);
    const [again, benchmark, fixed] = await Promise.all([
      run(wordsOf(failure.command)),
      run([...wordsOf(failure.benchCommand), '--simulated']),
      run(wordsOf(failure.command), { FIXED: '1' }),
    ]);
    t.like(again.failure, { fingerprint: failure.fingerprint, story: failure.story });
    t.true(`${benchmark.stderr} ${benchmark.violations}`.includes(failure.message));
    t.like(fixed, { status: 0, failure: null });
    t.like(await run([...search, '--seeds', '6'], { FIXED: '1' }), { status: 0, failure: null });
  });
}

const application = {
  'app.mts': `export default {
    instances: 2,
    setup: () => ({ lines: [] }),
    async start({ state, name, load }) {
      const { begin } = await load('./service.mts');
      return begin((text) => state.lines.push(name + ' ' + text));
    },
    operations: { work: { run: ({ instance }) => instance() } },
    async verify({ state, cluster }) {
      console.log(JSON.stringify({ lines: state.lines, keys: await Array.fromAsync(cluster.map('m').keys()) }));
    },
  };`,
  'service.mts': `import { setTimeout as sleep } from 'node:timers/promises';
    import { Cluster } from 'ringlet';
    import counter from './counter.cjs';
    import { starts } from './starts.mts';
    const cluster = await Cluster.open({ dataDir: './data', nodes: 3 });
    export function begin(say) {
      say('starts ' + starts.push(1) + ' ' + ++counter.count + ' pid ' + process.pid);
      setTimeout(() => say('timer ' + Date.now() % 1e5), 2000).unref();
      return async () => {
        if (performance.now() < 400) return;
        const id = process.pid + '/' + counter.count++;
        try {
          await cluster.map('m').set(id + ' first', 1);
          say('between');
          await cluster.map('m').set(id + ' second', 1);
        } finally {
          say('finally');
        }
      };
    }`,
  'starts.mts': 'export const starts = [];',
  'counter.cjs': 'module.exports = { count: 0 };',
};

/** Each instance runs one operation a second. The first that writes begins at 0.5 s, in app-1. */
async function play(t: ExecutionContext, ...events: string[]) {
  const { status, stderr } = await run([
    ...['bench', '--simulated', '--workload', filesOf(t, application), '--warmup', '0'],
    ...[
      '--duration',
      '4s',
      '--arrivals',
      'uniform',
      '--max-errors',
      '100%',
      ...at('0s rate 2', ...events),
    ],
  ]);
  t.is(status, 0, stderr);
  const { lines, keys } = JSON.parse(/^\{"lines.*/m.exec(stderr)![0]) as Record<string, string[]>;
  const linesOf = (name: string) =>
    lines!.filter((line) => line.startsWith(name)).map((line) => line.slice(name.length + 1));
  const timerOf = (name: string) =>
    Number(
      linesOf(name)
        .find((line) => line.startsWith('timer'))
        ?.slice(6),
    );
  return {
    linesOf,
    timerOf,
    keysOf: (pid: number) => keys!.filter((key) => key.startsWith(`${pid}/`)),
  };
}

test.serial(
  'a killed instance runs no further line, and restarts with new copies of its files',
  async (t) => {
    const { linesOf, keysOf } = await play(t, '0.1s kill app-1 after call 1');
    t.deepEqual(linesOf('app-1'), ['starts 1 1 pid 1001', 'starts 1 1 pid 1003']);
    t.deepEqual(keysOf(1001), ['1001/1 first']);
    t.is(linesOf('app-2')[0], 'starts 1 1 pid 1002');
  },
);

test.serial('a kill before a call keeps that call from being sent', async (t) => {
  const { linesOf, keysOf } = await play(t, '0.1s kill app-1 before call 2');
  t.deepEqual(linesOf('app-1').slice(1, -1), ['between']);
  t.deepEqual(keysOf(1001), ['1001/1 first']);
});

test.serial(
  'a paused instance runs nothing until it is thawed, and a skewed one has its own clock',
  async (t) => {
    const { linesOf, timerOf, keysOf } = await play(
      t,
      '0.1s freeze app-1 after call 1',
      '3s thaw app-1',
      '0s skew app-2 -1.5s',
    );
    t.true(timerOf('app-1') >= 3000, `${timerOf('app-1')}`);
    t.true(timerOf('app-2') >= 500 && timerOf('app-2') < 1000, `${timerOf('app-2')}`);
    t.true(linesOf('app-1').includes('finally') && keysOf(1001).includes('1001/1 second'));
  },
);

test.serial(
  'instances outlive a restart of the host, also after a change of the ring',
  async (t) => {
    const { linesOf, keysOf } = await play(
      t,
      '0.1s join f',
      '0.2s kill b',
      '1.2s kill host',
      '2s restart host',
      '3s kill c',
    );
    t.is(linesOf('app-1').filter((line) => line.startsWith('starts')).length, 1);
    t.is(keysOf(1001).length + keysOf(1002).length, 14);
  },
);

test.serial(
  'a start that fails during an outage is repeated, and a bug in it fails the seed',
  async (t) => {
    const moduleOf = (check: string) =>
      filesOf(t, {
        'app.mts': `export default {
    async start({ cluster }) {
      const count = await cluster.map('m').update('starts', (last = 0) => last + 1);
      ${check}
    },
    operations: { read: { run: ({ cluster }) => cluster.map('m').get('starts') } },
    verify: async ({ cluster }) => (await cluster.map('m').get('starts')) === 2,
  };`,
      });
    const options = [
      '--seed',
      '1',
      '--duration',
      '2s',
      ...at('0.5s kill a,b,c,d', '1s restart app-1'),
    ];
    t.like(await run(['sim', '--workload', moduleOf(''), ...options]), {
      status: 0,
      failure: null,
    });
    const { failure } = await run([
      'sim',
      '--workload',
      moduleOf('if (count > 1) throw new Error("no");'),
      ...options,
    ]);
    t.regex(failure.message, /start\(\) after a crash failed at .*app.mts:4: no/);
  },
);

test.serial('instances run on threads and on both sides of a simulated comparison', async (t) => {
  const words = [
    'bench',
    '--workload',
    bugOf('instances/crash'),
    '--duration',
    '0.3s',
    '--warmup',
    '0',
    '--target',
    '50',
  ];
  for (const others of [[], ['--simulated', '--compare', 'nodes=3 nodes=5']]) {
    const { status, stderr } = await run([...words, ...others]);
    t.is(status, 0, stderr);
  }
  const { status, stderr } = await run([...words, ...at('0.1s kill app-1')]);
  t.is(status, 2);
  t.regex(stderr, /On threads, .* "app-1" cannot have a fault/);
});

test.serial('a mistake in the use of instances is reported as such', async (t) => {
  const use = "operations: { a: { run: ({ cluster }) => cluster.map('m').get('k') } }";
  const valid = `start() {}, ${use}`;
  const cases: [members: string, words: string[], RegExp][] = [
    [`instances: 2, ${use}`, [], /no `start` function/],
    [`instances: 0, ${valid}`, [], /`instances` must be an integer/],
    [`start: ({ load }) => load('./shop'), ${use}`, [], /load\(\) cannot find the file/],
    [
      "setup: ({ cluster }) => cluster.map('m'), start() {}, operations: { a: { run: ({ state }) => state.get('k') } }",
      [],
      /Instance app-1 used .* opened outside the instances/,
    ],
    [
      `setup: async () => (await import('ringlet')).Cluster.open({ threads: 0 }), ${use}`,
      [],
      /Cluster.open\(\) was called outside an instance/,
    ],
    ['operations: { a: { run() {} } }', ['--duration', '1s'], /has tested nothing/],
    [use, at('1s kill app-1'), /only if a workload module has a `start`/],
    [valid, at('1s kill app-2'), /no instance "app-2"/],
    [valid, at('1s wipe app-1'), /`wipe` does not apply/],
    [valid, at('1s kill a after call 1'), /Only the fault of an instance/],
    [valid, at('1s kill app-1 after lunch'), /Expected `before call`/],
    [valid, at('1s kill host', '2s kill a'), /needs the host/],
    [valid, ['--durability', 'memory'], /needs disks/],
  ];
  for (const [members, words, message] of cases) {
    const file = filesOf(t, { 'app.mts': `export default { ${members} };` });
    const { status, stderr } = await run(['sim', '--workload', file, '--seeds', '1', ...words]);
    t.is(status, 2, `${members}: ${stderr}`);
    t.regex(stderr, message);
  }
});

const write = "cluster.map('m').set('k', 1)";
const timeline = ['--seed', '1', '--duration', '2s'];

test.serial(
  'a service in the state outlives its caller, which sees no result after its kill',
  async (t) => {
    const file = filesOf(t, {
      'app.mts': `class Provider {
      #batch;
      send() {
        return this.#batch ??= new Promise((resolve) => setTimeout(resolve, 300)).then(() => { this.#batch = undefined; });
      }
    }
    export default {
      setup: () => ({ services: { provider: new Provider() }, pids: [] }),
      start() {},
      operations: { pay: { async run({ state, cluster }) {
        await state.services.provider.send();
        if (process.pid === 1001 && performance.now() > 800) state.pids.push(process.pid);
        await ${write};
      } } },
      verify: ({ state }) => state.pids.length === 0 || 'The killed instance ran on.',
    };`,
    });
    const result = await run([
      'sim',
      '--workload',
      file,
      ...timeline,
      ...at('0.45s restart app-1'),
    ]);
    t.like(result, { status: 0, failure: null }, result.stderr);
  },
);

test.serial('an instance that exits is restarted', async (t) => {
  const file = filesOf(t, {
    'app.mts': `export default {
    setup: () => ({ startCount: 0 }),
    start: ({ state, cluster }) => (state.startCount++, ${write}.catch(() => process.exit(1))),
    operations: { write: { run: ({ cluster }) => ${write}.catch(() => process.exit(1)) } },
    verify: ({ state }) => state.startCount > 2,
  };`,
  });
  const result = await run(['sim', '--workload', file, ...timeline, ...at('0.5s kill a,b,c,d')]);
  t.like(result, { status: 0, failure: null }, result.stderr);
});

test.serial(
  'each instance keeps its CommonJS files, also for a require in a function',
  async (t) => {
    const file = filesOf(t, {
      'app.mts': `export default { instances: 2, start: ({ load }) => load('./one.cjs'),
      operations: { write: { run: ({ instance, cluster }) => (instance.check(), ${write}) } } };`,
      'one.cjs': `const first = require('./two.cjs');
      exports.check = () => require('node:assert').ok(first === require('./two.cjs') && first.pid === process.pid);`,
      'two.cjs': 'exports.pid = process.pid;',
    });
    t.like(await run(['sim', '--workload', file, ...timeline, ...at('1s restart app-1')]), {
      status: 0,
      failure: null,
    });
  },
);

test.serial('a kill before the acknowledgment of a job runs its handler again', async (t) => {
  const file = filesOf(t, {
    'app.mts': `import { JobQueue } from 'ringlet/jobs';
    export default {
      setup: () => ({ count: 0, charged: [] }),
      start({ cluster, state }) {
        const queue = new JobQueue(cluster, 'charges');
        void queue.work((id) => void state.charged.push(id));
        return queue;
      },
      operations: { buy: { run: ({ instance, state }) => instance.add(++state.count) } },
      async verify({ state, cluster }) {
        await new JobQueue(cluster, 'charges').drain();
        return new Set(state.charged).size === state.charged.length || 'An order was charged twice.';
      },
    };`,
  });
  const options = [
    ...timeline,
    '--clients',
    '1',
    ...at('0s rate 2', '0.25s kill app-1 before call 2'),
  ];
  t.regex((await run(['sim', '--workload', file, ...options])).failure.message, /charged twice/);
});
