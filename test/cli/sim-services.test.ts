/** A search runs services that listen on ports and use DynamoDB or Redis, and refuses real I/O. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { at, filesOf, run, wordsOf } from '../helpers/command/search.ts';

const root = path.join(import.meta.dirname, '../..');
const exampleOf = (name: string) => path.join(root, 'examples', name, 'workload.ts');
const textOf = (story: unknown) => JSON.stringify(story);

/** Writes a module that can import the project's packages. */
function moduleOf(t: ExecutionContext, text: string): string {
  const file = filesOf(t, { 'app.mjs': text });
  fs.symlinkSync(path.join(root, 'node_modules'), path.join(file, '../node_modules'), 'junction');
  return file;
}

const commandOf = (file: string, duration: string, ...events: string[]) => [
  ...['sim', '--workload', file, '--seed', '1', '--duration', duration],
  ...at(...events),
];

const search = (file: string, events: string[] = [], env = {}) =>
  run(commandOf(file, '2s', '0s rate 10', ...events), env);

const stories = {
  invoices: /server.ts:\d+ {2}(GET|SET) last-invoice/,
  payments:
    /repeated UpdateItem orders '\d+' ADD charged :cents at \S*server.ts:\d+ after an attempt/,
};

for (const [name, story] of Object.entries(stories)) {
  test.serial(
    `the bug of the example "${name}" is found, shrunk and repeated [slow]`,
    async (t) => {
      const { status, failure } = await run([
        'sim',
        '--workload',
        exampleOf(name),
        '--shrink-time',
        '1h',
      ]);
      t.like({ status, failure }, { status: 1, failure: { kind: 'error', isReproducible: true } });
      t.true(failure.events.length <= 4, `${failure.events}`);
      t.regex(textOf(failure.story), story);
      t.like((await run(wordsOf(failure.command))).failure, { fingerprint: failure.fingerprint });
      const fixed = await run(['sim', '--workload', exampleOf(name), '--seeds', '3'], {
        FIXED: '1',
      });
      t.like(fixed, { status: 0, failure: null });
    },
  );
}

const counter = (client: string) => `import { Redis } from 'ioredis';
  import { createClient } from 'redis';
  export default {
    setup: () => ({ count: 0 }),
    start: () => ${client},
    operations: { add: { async run({ instance, state }) {
      const key = 'order:' + ++state.count;
      if ((await instance.incr(key)) > 1) throw new Error(key + ' was counted twice');
    } } },
  };`;

test.serial('a reset after a command loses its reply, and the story shows the retry', async (t) => {
  const file = moduleOf(t, counter("new Redis().on('error', () => {})"));
  const { failure } = await search(file, ['0.5s reset app-1 after call 1']);
  t.regex(
    textOf(failure.story.observations),
    /add #\d+ on app-1 repeated INCR order:\d+ at \S*app.mjs:8/,
  );
});

test.serial('the errors of faults count as failed operations', async (t) => {
  const client = "createClient({ url: process.env.REDIS_URL }).on('error', () => {}).connect()";
  const file = moduleOf(t, counter(client));
  for (const event of ['server-faults lostAnswers=0.5', 'kill a,b,c,d', 'full-disk a,b,c,d,e']) {
    const result = await search(file, [`0.5s ${event}`]);
    t.like(result, { status: 0, failure: null }, `${event}: ${result.stderr}`);
    t.true(result.errors > 0, event);
  }
});

test.serial('a node that stops on a full disk has not broken a guarantee', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `export default { operations: { set: { run: ({ cluster }) => cluster.map('m').set('k', 1) } } };`,
  });
  const events = at('1s full-disk a', '2s full-disk a off');
  const result = await run([
    'sim',
    '--workload',
    file,
    '--seed',
    '0',
    '--duration',
    '3s',
    ...events,
  ]);
  t.like(result, { status: 0, failure: null }, result.failure?.message);
});

test.serial('the sides of a comparison cannot share the servers', async (t) => {
  const file = moduleOf(t, counter("new Redis().on('error', () => {})"));
  const { status, stderr } = await run([
    'bench',
    '--simulated',
    '--workload',
    file,
    '--compare',
    'nodes=3 nodes=5',
    '--duration',
    '0.1s',
    '--warmup',
    '0',
    '--target',
    '10',
  ]);
  t.is(status, 2);
  t.regex(stderr, /would share the DynamoDB and Redis servers/);
});

test.serial('a story gives no command of a batch to another operation', async (t) => {
  const file = moduleOf(
    t,
    `import { createClient } from 'redis';
    export default {
      setup: () => createClient().connect(),
      operations: {
        add: { run: ({ state }) => state.incr('count') },
        get: { run: ({ state }) => state.get('count') },
      },
      verify: () => '"count" is wrong',
    };`,
  );
  const story = textOf((await search(file)).failure.story);
  t.regex(story, /add #\d+ {2}\S*app.mjs:5 {2}INCR count/);
  t.notRegex(story, /(add #\d+ {2}\S* {2}GET|get #\d+ {2}\S* {2}INCR) count/);
});

test.serial('a power loss keeps acknowledged writes only if they were fsynced', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `export default {
      setup: () => ({ count: 0 }),
      start() {},
      operations: { add: { run: ({ cluster, state }) => cluster.map('m').set(crypto.randomUUID(), 1).then(() => state.count++) } },
      verify: async ({ cluster, state }) => (await cluster.map('m').count()) >= state.count || 'A write was lost.',
    };`,
  });
  const words = commandOf(file, '1s', '0.9s power-loss');
  t.like(await run(words), { status: 0, failure: null });
  t.like(await run([...words, '--durability', 'normal']), { failure: { kind: 'verify' } });
});

test.serial(
  'a module can start the servers itself, and connect while it is imported',
  async (t) => {
    const file = moduleOf(
      t,
      `import { Redis } from 'ioredis';
    import { serve } from 'ringlet/serve';
    const early = new Redis();
    export default {
      setup: async ({ cluster }) => new Redis((await serve(cluster, { port: 0 })).redisUrl),
      operations: { add: { run: ({ state }) => state.incr('count') } },
      verify: async () => (await early.get('count')) > 20,
    };`,
    );
    const result = await search(file);
    t.like(result, { status: 0, failure: null }, result.stderr);
  },
);

test.serial('a server that keeps responding with an error has not recovered', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `import http from 'node:http';
    export default {
      start({ cluster }) {
        let isBroken = false;
        http.createServer(async (_, response) => {
          await cluster.map('m').set('k', 1).catch(() => (isBroken = true));
          Object.assign(response, { statusCode: isBroken ? 500 : 200 }).end('<b>Broken</b>');
        }).listen(3000);
      },
      operations: { view: { run: () => fetch('http://localhost:3000/page') } },
    };`,
  });
  const { failure } = await search(file, ['0.5s kill a,b,c,d']);
  t.is(failure.kind, 'recovery');
  t.regex(
    failure.message,
    /"view" still failed on app-1 .* GET \/page returned the status 500 \(Broken\)/,
  );
});

test.serial(
  'a server that responds with an error before any fault is reported at once',
  async (t) => {
    const file = filesOf(t, {
      'app.mjs': `import http from 'node:http';
    export default {
      start: () => http.createServer((_, response) => response.writeHead(500).end()).listen(3000),
      operations: { view: { run: () => fetch('http://localhost:3000/page') } },
    };`,
    });
    t.regex(
      (await search(file)).failure.message,
      /^operation "view" failed.* returned the status 500/,
    );
  },
);

test.serial('a client that the instances share keeps its replies in order', async (t) => {
  const file = moduleOf(
    t,
    `import { Redis } from 'ioredis';
    const redis = new Redis();
    export default { instances: 2, start() {}, operations: { echo: { async run({ random }) {
      const text = String(random.float());
      if ((await redis.echo(text)) !== text) throw new Error('The reply belongs to another command.');
    } } } };`,
  );
  const result = await search(file, ['0.5s kill app-1 before call 1', '1s restart app-1']);
  t.like(result, { status: 0, failure: null }, result.failure?.message);
});

test.serial('an instance that no longer listens does not reach another one', async (t) => {
  const file = filesOf(t, {
    'app.mjs': `import http from 'node:http';
    export default {
      instances: 2,
      start: ({ cluster }) => process.pid < 1003 && http.createServer((_, response) => response.end()).listen(3000),
      operations: { view: { run: () => fetch('http://localhost:3000') } },
    };`,
  });
  t.regex((await search(file, ['1s restart app-1'])).failure.message, /still failed on app-1/);
});

test.serial(
  'an error page, an abort and a simple mock do not fail a correct service',
  async (t) => {
    const file = filesOf(t, {
      'app.mjs': `import fs from 'node:fs';
    import http from 'node:http';
    import net from 'node:net';
    const log = fs.createWriteStream('', { fd: fs.openSync(import.meta.filename + '.log', 'w') });
    const get = (signal) => fetch('http://localhost:3000', { signal });
    export default {
      setup: () => void net.createServer((socket) => socket.resume()).listen(2525),
      start({ cluster }) {
        net.connect(2525);
        http.createServer((_, response) => cluster.map('m').set('k', 1).then(
          () => response.end('{}'), () => response.writeHead(500).end('<html>'))).listen(3000);
      },
      operations: {
        parse: { run: () => (log.write('parse'), get().then((response) => response.json())) },
        check: { run: () => get().then((response) => response.ok || Promise.reject(Object.assign(new Error(), { response }))) },
        abort: { run() {
          const controller = new AbortController();
          setTimeout(() => controller.abort(), 200);
          return get(controller.signal);
        } },
      },
    };`,
    });
    const events = [
      '0s rate 40',
      '0.1s freeze host',
      '0.6s thaw host',
      '0.7s kill a,b,c,d',
      '1.8s restart app-1',
    ];
    const result = await run(commandOf(file, '2s', ...events));
    t.like(result, { status: 0, failure: null }, result.failure?.message ?? result.stderr);
  },
);

test.serial('every seed shares the base class of an adapter with Ringlet', async (t) => {
  const file = moduleOf(
    t,
    `import { AbstractLevel } from 'abstract-level';
    import { RingletLevel } from 'ringlet/level';
    export default {
      operations: { set: { run: ({ cluster }) => cluster.map('m').set('k', 1) } },
      verify: () => RingletLevel.prototype instanceof AbstractLevel,
    };`,
  );
  const words = ['--seeds', '2', '--jobs', '1', '--duration', '0.2s', ...at('0s rate 10')];
  t.like(await run(['sim', '--workload', file, ...words]), { status: 0, failure: null });
});

test.serial('the asynchronous work of a native addon is refused with its line', async (t) => {
  const file = moduleOf(
    t,
    `import { ClassicLevel } from 'classic-level';
    export default { operations: { open: { async run() {
      await ClassicLevel.destroy(import.meta.filename + '.level');
    } } } };`,
  );
  const { status, stderr } = await search(file);
  t.is(status, 2);
  t.regex(stderr, /app.mjs:3: It started asynchronous work in a native addon/);
});

test.serial('real I/O makes a module invalid, even if its error is caught', async (t) => {
  for (const [code, message] of [
    [
      "fetch('http://localhost:5432', { signal: AbortSignal.timeout(100) })",
      /connected to localhost:5432/,
    ],
    [
      "Promise.race([fetch('http://localhost:5432'), new Promise((_, reject) => setTimeout(reject, 100))])",
      /connected to localhost:5432/,
    ],
    [
      "import('node:child_process').then(({ execSync }) => execSync('echo')).catch(() => {})",
      /child process/,
    ],
  ] as const) {
    const file = filesOf(t, {
      'app.mjs': `export default { operations: { a: {\n run: () => ${code} } } };`,
    });
    const { status, stderr } = await search(file);
    t.is(status, 2, stderr);
    t.regex(stderr, /app.mjs:2: .*real I\/O/);
    t.regex(stderr, message);
  }
});

test.serial('a mistake in the event of a simulation is explained', async (t) => {
  const file = filesOf(t, { 'app.mjs': 'export default { operations: { a: { run() {} } } };' });
  for (const [event, message] of [
    ['server-faults lostAnswer=1', /Did you mean `lostAnswers`/],
    ['server-faults throttled=2', /throttled/],
    ['power-loss', /needs a `start` function/],
    ['full-disk', /Expected nodes/],
    ['full-disk z', /"z"/],
    ['reset a', /applies to an instance/],
  ] as const) {
    const { status, stderr } = await search(file, [`1s ${event}`]);
    t.is(status, 2, event);
    t.regex(stderr, message);
  }
  t.regex((await run(['bench', ...at('1s reset')])).stderr, /needs a simulated module/);
});
