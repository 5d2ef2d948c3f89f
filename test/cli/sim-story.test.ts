/** The story of `ringlet sim --workload` chooses a key by its rules, and follows it through every kind of call. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Story } from '../../lib/simulator/internal.ts';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

async function storyOf(
  t: ExecutionContext,
  text: string,
  events: readonly string[] = [],
  clientCount = 1,
) {
  const file = path.join(temporaryFolder(t), 'app.mts');
  fs.writeFileSync(file, text);
  const { stdout, stderr } = await runCommand([
    ...['sim', '--workload', file, '--seed', '0', '--duration', '1s'],
    ...['--clients', String(clientCount)],
    ...['0s rate 10', ...events].flatMap((event) => ['--at', event]),
    ...['--json'],
  ]);
  const { failure } = JSON.parse(stdout || '{}');
  t.true(failure?.isReproducible, `the recording does not change the run ${stderr}`);
  const story: Story = failure.story;
  const calls = story.sections.at(-1)!.rows.map((row) => row.text.replace(/\S*app.mts/, ''));
  return { story, calls: calls.join('\n'), note: story.notes![0]! };
}

test.serial('a key that the problem names is followed through every kind of call', async (t) => {
  const { calls, note } = await storyOf(
    t,
    `let isFirst = true;
    export default {
      operations: { all: { async run({ cluster }) {
        const stock = cluster.map('stock');
        if (!isFirst) return void (await stock.set('pen', 0));
        isFirst = false;
        await stock.setMany([['pen', 1], ['lamp', 2]]);
        await stock.setMany((function* () { yield ['lamp', 3]; })());
        await stock.getMany(['pen', 'lamp']);
        await cluster.transaction([[stock, 'pen'], [stock, 'lamp']], ([pen, lamp]) => [pen, lamp + 1]);
        await cluster.transaction(async (tx) => {
          await tx.map(stock).set('lamp', (await tx.map(stock).get('lamp')) + 1);
        });
        for await (const _ of stock.entries({ prefix: 'l' }));
        for await (const _ of stock.keys({ prefix: 'p' }));
        await stock.page({ limit: 5 });
        await stock.count();
      } } },
      verify: () => 'the lamp is wrong, as are 2 others',
    };`,
  );
  t.is(note, "The story follows stock 'lamp', because the problem names it.");
  t.deepEqual(
    calls
      .split('\n')
      .map((row) => /\.(\w+)\(/.exec(row)![1] + (/ \(stock 'lamp'(.*)\)$/.exec(row)?.[1] ?? '')),
    [
      ...['setMany: set 2', 'setMany: set 3', 'getMany: read 3', 'transaction: read 3, wrote 4'],
      ...['transaction: get returned 4, set 5', 'entries: listed 5', 'page: listed 5', 'count'],
    ],
  );
});

test.serial('a job is followed from its transaction through its attempts', async (t) => {
  const { story, calls, note } = await storyOf(
    t,
    `import { JobQueue } from 'ringlet/jobs';
    export default {
      setup({ cluster, signal }) {
        const mail = new JobQueue(cluster, 'mail');
        mail.work(async (task, { id }) => {
          await cluster.map('sent').set(id, task);
          if (id === 'order:2' && !failed) throw new Error(failed = 'no');
        }, { signal });
        let failed;
        return { mail, count: 0 };
      },
      operations: { order: { run: ({ cluster, state }) => cluster.transaction(async (transaction) => {
        await state.mail.add('hello', { id: 'order:' + state.count++, transaction });
      }) } },
      async verify({ state }) { return 'order 2 was sent twice'; },
    };`,
    ['0.5s rate 1'],
  );
  t.regex(note, /^The story follows .*mail 'order:2'.*, because the problem names them/);
  t.regex(
    calls,
    /mail.add\('hello'.*the handler of job 'order:2'.* failed.*mail job #\d.*sent.set/s,
  );
  t.notRegex(calls, /order:[13]/);
  t.deepEqual(
    story.lanes!.map(({ name }) => name),
    ['module', 'cluster'],
  );
});

test.serial('otherwise, the keys of the operation that threw or hung are followed', async (t) => {
  const moduleOf = (end: string) => `let count = 0;
    export default { operationTimeoutMs: 2000, operations: { a: { async run({ cluster }) {
      const number = count++;
      await cluster.map('m', { keyType: 'number' }).set(number, 0);
      if (number === 3) ${end};
    } } } };`;
  const thrown = await storyOf(t, moduleOf(`throw new Error('2 were expected')`));
  t.regex(thrown.note, /^The story follows m 3, because a #\d threw the error/);
  const hung = await storyOf(t, moduleOf('await new Promise(() => {})'));
  t.regex(hung.note, /^The story follows m 3, because a #\d hung/);
});

test.serial('a story without a key or a pattern says that the cause is unknown', async (t) => {
  const { story } = await storyOf(
    t,
    `export default {
      operations: { a: { run: ({ cluster }) => cluster.map('m').set('a', 0) } },
      verify: () => 'a total is wrong',
    };`,
    ['0.2s kill b', '0.5s restart b'],
  );
  t.regex(story.notes!.join(' '), /follows no key.* the cause is unknown/);
  t.like(story.lanes![1]!.faults, [{ text: 'kill b' }]);
});

const SHOP = `export default {
    instances: 1,
    setup: () => ({ count: 0 }),
    start({ cluster, state }) {
      const [orders, parcels] = [cluster.map('orders'), cluster.map('parcels')];
      return async () => {
        const id = 'id' + state.count++;
        await orders.set(id, 1);
        await parcels.set(id, 1);
      };
    },
    operations: { order: { run: ({ instance }) => instance() } },
    verify: () => 'The counts differ.',
  };`;

test.serial('the story says where a kill or a pause has interrupted an operation', async (t) => {
  const cases = [
    [
      ['0.25s kill app-1 after call 1'],
      /killed .* after orders.set.*:\d+, and before any further call/,
    ],
    [
      ['0.25s kill app-1 before call 2'],
      /killed .* between two calls .* before parcels.set.*:\d+\./,
    ],
    [
      ['0.25s freeze app-1 after call 1', '0.8s thaw app-1'],
      /paused for .* between two calls .*: after orders.set.*:\d+, and before parcels.set.*:\d+\./,
    ],
  ] as const;
  for (const [events, observation] of cases) {
    const { story, note } = await storyOf(t, SHOP, events);
    t.regex(story.observations.join('\n'), observation);
    t.regex(
      note,
      /^The story follows orders 'id\d'.* on app-1 was using \w+ when it was interrupted/,
    );
    const text = `${events[0].split(' ')[1]} app-1 (from the event "${events[0]}")`;
    t.like(story.lanes, [{ name: 'app-1', faults: [{ text }] }]);
    t.true(story.sections[0]!.rows.some((row) => row.text === text && row.atMs > 250));
  }
});

test.serial('a call whose instance was killed is among the failed calls', async (t) => {
  const { story } = await storyOf(
    t,
    `export default { start() {}, verify: () => false,
      operations: { write: { run: ({ cluster }) => cluster.map('m').set('k', 1) } } };`,
    ['0.05s kill app-1 after call 1'],
  );
  t.like(story.sections[1], {
    heading: 'Failed calls',
    rows: [{ label: "write #2: m.set('k', 1)" }],
  });
});

test.serial('the story identifies an operation that hung or threw before any call', async (t) => {
  const moduleOf = (end: string) => `export default {
    instances: 2,
    operationTimeoutMs: 300,
    setup: () => ({ count: 0 }),
    start() {},
    operations: { a: { run({ cluster, state }) {
      if (++state.count === 8) ${end};
      return cluster.map('m').set('k' + state.count, 0).then(() => new Promise((resolve) => setTimeout(resolve, 150)));
    } } } };`;
  const hang = moduleOf('return new Promise(() => {})');
  const cases = [
    [hang, [], 'hung'],
    // The operations that a restart has killed never finish either.
    [hang, ['0.05s restart app-1,app-2'], 'hung'],
    [moduleOf(`throw new Error('no')`), [], String.raw`threw the error at 0\.\d+ s`],
  ] as const;
  for (const [text, events, end] of cases) {
    const { story, note } = await storyOf(t, text, events, 4);
    t.notRegex(note, /hung|threw/);
    t.regex(
      story.notes![1]!,
      new RegExp(
        String.raw`^The operation a #7 on app-\d started at 0\.\d+ s and ${end}\. No call`,
      ),
    );
  }
});

test.serial('the story links a repeated job to a kill before its acknowledgment', async (t) => {
  const moduleOf = (work: string) => `import { JobQueue } from 'ringlet/jobs';
    export default {
      instances: 1,
      setup: () => ({ count: 0, charged: [] }),
      start({ cluster, state, signal }) {
        const queue = new JobQueue(cluster, 'charges');
        queue.work((task) => { state.charged.push(task); ${work} }, { signal });
        return queue;
      },
      operations: { buy: { run: ({ instance, state }) => instance.add('order' + ++state.count) } },
      async verify({ state }) {
        await new Promise((resolve) => setTimeout(resolve, 50_000));
        const twice = state.charged.find((task, index) => state.charged.indexOf(task) !== index);
        return !twice || twice + ' was charged twice.';
      },
    };`;
  const wait = 'return new Promise((resolve) => setTimeout(resolve, 40));';
  const running = await storyOf(t, moduleOf(wait), ['0.52s kill app-1']);
  t.regex(
    running.story.observations.join('\n'),
    /again as .* app-1 was killed at 0.520 s, while the handler was running, and before the queue had stored its acknowledgment/,
  );
  // The kill waits for a call that the handler does not await, so it strikes just after the handler has returned.
  const returned = await storyOf(t, moduleOf(`void cluster.map('m').get('k');`), [
    '0.45s kill app-1 before call 2',
  ]);
  t.regex(
    returned.story.observations.join('\n'),
    /again as .* app-1 was killed at [\d.]+ s, after the handler had returned at [\d.]+ s, and before/,
  );
});
