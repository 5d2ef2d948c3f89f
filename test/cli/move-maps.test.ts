/** Tests `ringlet move --maps` when the command is killed, the application exits, or the target rejects items. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import { structured } from '../../lib/adapters/structured.ts';
import { bytes, Cluster, type MapStore } from '../../lib/index.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import { SharedProcess } from '../helpers/shared/shared-process.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';
import { startDynalite, startOwnServer, storeOn } from '../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

const small = { nodes: 1, threads: 1 };
const ONLY_KEPT = { indexDelayMs: undefined };

/** Creates the paths and arguments for a migration between a data directory and a table. */
function routeOf(t: ExecutionContext, table: string, url = server.url) {
  const folder = quickFolder(t);
  const [dataDir, file] = [path.join(folder, 'data'), path.join(folder, 'progress.json')];
  const argsOf = (from: string, to: string, quiet = 0) => [
    ...['move', '--maps', '--from', from, '--to', to],
    ...['--progress', file, '--quiet', String(quiet)],
  ];
  const address = `${url}/${table}`;
  const openTarget = () => storeOn({ url }, table, ONLY_KEPT);
  return { dataDir, file, address, argsOf, args: argsOf(dataDir, address), openTarget };
}

/** Starts the command, and waits until it is replicating changes. */
async function untilFollowing(t: ExecutionContext, args: readonly string[]) {
  const [node, ...words] = commandLine(args);
  const child = spawn(node!, words);
  t.teardown(() => void child.kill('SIGKILL'));
  const exited = once(child, 'close');
  const following = Promise.withResolvers<void>();
  let printed = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      printed += chunk;
      if (printed.includes('Stop the applications that write')) following.resolve();
    });
  }
  void exited.then(() => following.reject(new Error(printed)));
  await following.promise;
  return { child, ended: exited.then(([status]) => ({ status, printed })) };
}

async function contentOf(store: MapStore): Promise<unknown[]> {
  const found: unknown[] = [];
  for (const name of await store.maps()) {
    for await (const { key, value, expiresMs } of store.map(name, { codec: bytes }).items()) {
      found.push([name, key, Buffer.from(value).toString('latin1'), expiresMs]);
    }
  }
  return found;
}

test.serial(
  'map migration: a killed run resumes with only the changed items, and --replace migrates back [slow]',
  async (t) => {
    const { dataDir, file, address, argsOf, args, openTarget } = routeOf(t, 'killed');
    await using home = await Cluster.open({ dataDir, shared: true, ...small });
    const teas = home.map('teas', { indexes: { kind: 'kind' } });
    await teas.setMany(['a', 'b', 'c', 'd'].map((key) => [key, { kind: 'green' }]));
    await teas.set(['a', 'b'], { kind: 'black' }, { ttlMs: 3_600_000 });
    const raw = home.map('raw', { codec: bytes });
    for (const key of [Uint8Array.of(255, 0), '\0', 'a\0', '\u{1f375}', '\uffff']) {
      await raw.set(key, Uint8Array.of(255, key.length));
    }
    await raw.set([Uint8Array.of(0), Uint8Array.of(254)], new Uint8Array());
    await home.map('gone').set('last', 1);
    await home.bucket('carts').put('ann', Uint8Array.of(1));

    const { child, ended } = await untilFollowing(t, argsOf(dataDir, address, 600));
    await using table = await openTarget();
    await teas.set('e', { kind: 'white' });
    await askUntil(() => table.map('teas').has('e'));
    child.kill('SIGKILL');
    await ended;
    await teas.delete('b');
    await teas.set('c', { kind: 'black' });
    await teas.set('d', { kind: 'green' }, { ttlMs: 3_600_000 });
    await home.map('gone').delete('last');
    await home.map('new').set('first', 1);
    const before = await table.map('teas').entry('a');

    const { status, stdout, stderr } = await runBriefly(args);
    t.is(status, 0, stderr + stdout);
    t.deepEqual(await contentOf(table), await contentOf(home));
    t.deepEqual(await table.map('teas').entry('a'), before, 'an equal item keeps its version');
    t.is(await table.map('teas').count({ index: 'kind', equals: 'black', timeoutMs: 4000 }), 2);
    t.regex(
      stdout,
      /buckets were not migrated.*: carts\. If an adapter.*\nAn application still has the source directory open/,
    );
    t.regex(stdout, /openTable\(\{ client, table: 'killed' \}\);\n$/);
    const mistyped = await runBriefly([...args, 'tees']);
    t.regex(mistyped.stderr, /The source has no map named "tees"/);
    await teas.set('c', { kind: 'white' });
    t.is(
      (await runBriefly(args)).status,
      0,
      'the migration can be resumed while the source is still writable',
    );
    t.deepEqual(await contentOf(table), await contentOf(home));

    await table.map('teas').delete('a');
    await table.map('new').delete('first');
    await table.map('later').set('one', 1);
    const [old, wanted] = [await contentOf(home), await contentOf(table)];
    const refused = await runBriefly(argsOf(address, dataDir));
    t.is(refused.status, 2);
    t.regex(refused.stderr, /in the target has items that this migration did not write.*--replace/);
    t.deepEqual(await contentOf(home), old);
    const back = await runBriefly([...argsOf(address, dataDir), '--replace']);
    t.regex(back.stdout, /Cluster\.open\(\{ dataDir: '.*data', shared: true \}\);\n$/, back.stderr);
    t.deepEqual(await contentOf(home), wanted);
    t.false(fs.existsSync(file) || fs.existsSync(`${file}.items`));
  },
);

test.serial(
  'map migration: items that another application has written to the target are not overwritten',
  async (t) => {
    const { dataDir, address, argsOf, args, openTarget } = routeOf(t, 'taken');
    await using home = await Cluster.open({ dataDir, shared: true, ...small });
    await home.map('teas').set('a', 'old');
    const { child, ended } = await untilFollowing(t, argsOf(dataDir, address, 600));
    await using table = await openTarget();
    await table.map('teas').set('a', 'theirs');
    await home.map('teas').set('a', 'new');
    for (const key of ['b', 'c']) {
      await home.map('teas').set(key, 'new');
      await askUntil(() => table.map('teas').has(key));
    }
    child.kill('SIGKILL');
    await ended;
    const { status, stderr } = await runBriefly(args);
    t.is(status, 2);
    t.regex(
      stderr,
      /map "teas" in the target has items that this migration did not write, such as "a"/,
    );
    t.is(await table.map('teas').get('a'), 'theirs');
  },
);

test.serial(
  "map migration: the command survives the application's exit, and migrated jobs run on the table [slow]",
  async (t) => {
    const { dataDir, address, argsOf, openTarget } = routeOf(t, 'jobs');
    const program = await SharedProcess.start(t, { dataDir, ...small });
    {
      await using guest = await Cluster.open({ dataDir, shared: true, host: false });
      await new JobQueue<string>(guest, 'mails').add('ann');
    }
    const { child, ended } = await untilFollowing(t, argsOf(dataDir, address, 1));
    // The suspended command misses the last writes, and resumes after the application has exited.
    child.kill('SIGSTOP');
    await program.call((cluster) => cluster.map('late').set('a', 1));
    await program.kill();
    {
      await using again = await Cluster.open({ dataDir, shared: true, ...small });
      await new JobQueue<string>(again, 'mails').add('bob');
    }
    child.kill('SIGCONT');
    const { status, printed } = await ended;
    t.is(status, 0, printed);
    await using table = await openTarget();
    t.is(await table.map('late').get('a'), 1);
    const [mails, sent, stop] = [
      new JobQueue<string>(table, 'mails'),
      [] as string[],
      new AbortController(),
    ];
    const working = mails.work((name) => void sent.push(name), { signal: stop.signal });
    await mails.drain();
    stop.abort();
    await working;
    t.deepEqual(sent.sort(), ['ann', 'bob']);
  },
);

test.serial(
  "map migration: the application's items in the map of a queue are reported, and all others are copied [slow]",
  async (t) => {
    const { dataDir, args, openTarget } = routeOf(t, 'mixed');
    // Release 0.11.0 allowed such items. A queue that has jobs declares its index again without a check.
    for (const id of ['first', 'second']) {
      await using home = await Cluster.open({ dataDir, ...small });
      await new JobQueue(home, 'posts').add('publish', { id });
      if (id === 'second') break;
      await home.map('posts').removeIndex('line');
      await home.map('posts').set('welcome', 'Hello');
      await home.map('users').set('ann', 'Ann');
    }
    const { status, stdout } = await runBriefly(args);
    t.is(status, 1);
    t.regex(stdout, /missing in the target: "welcome" \(.*the job queue "posts"/);
    await using table = await openTarget();
    t.deepEqual(
      [await table.map('posts').count(), await table.map('users').get('ann')],
      [2, 'Ann'],
    );
  },
);

test.serial(
  "map migration: items beyond DynamoDB's limits are reported, and a table without a stream can be the source [slow]",
  async (t) => {
    await using dynalite = await startDynalite();
    const { dataDir, address, argsOf, args, openTarget } = routeOf(t, 'limits', dynalite.url);
    await using home = await Cluster.open({ dataDir, shared: true, ...small });
    const raw = home.map('raw', { codec: bytes });
    await raw.set('large', new Uint8Array(500_000));
    await raw.set(['g'.repeat(600), 'k'.repeat(600)], Uint8Array.of(1));
    await home
      .map('own', { codec: structured(), indexes: { size: 'size' } })
      .set('a', { size: 1n });
    const { status, stdout } = await runBriefly([...args, '--json']);
    t.is(status, 1);
    const { isEqual, code, maps } = JSON.parse(stdout);
    t.deepEqual([isEqual, code], [false, null]);
    t.regex(maps[0].missingSettings[0], /^the index size, which needs the codec structured/);
    const refusals = maps[1].differences.map(({ refusal }: { refusal: string }) => refusal).sort();
    t.regex(
      refusals.join('\n'),
      /500000 bytes, but the limit is 407552 bytes\n.*1202 bytes, and the limit .* is 1024/,
    );
    await raw.clear();
    t.is((await runBriefly(args)).status, 0);

    const back = await runBriefly([...argsOf(address, dataDir), '--replace']);
    t.is(back.status, 0);
    t.regex(back.stderr, /Do not write to the source until the migration finishes.* has no stream/);
    await using table = await openTarget();
    t.deepEqual(await contentOf(table), await contentOf(home));
  },
);

test.serial(
  'map migration: an unusable source or target is rejected with advice [slow]',
  async (t) => {
    const { dataDir, file, address, argsOf, args } = routeOf(t, 'never');
    const refuses = async (words: readonly string[], expected: RegExp) => {
      const { status, stderr } = await runBriefly(words);
      t.is(status, 2, stderr);
      t.regex(stderr, expected);
    };
    await refuses(argsOf(dataDir, server.url), /--to: .* a table URL/);
    await refuses(argsOf(dataDir, '127.0.0.1:8000/shop'), /--to: .* a table URL/);
    await refuses(argsOf(dataDir, `${dataDir}/.`), /the same data directory/);
    await refuses(args, /no such file or directory/);
    await refuses(argsOf(address, dataDir), /The table "never" does not exist/);
    {
      await using _alone = await Cluster.open({ dataDir, ...small });
      await refuses(
        args,
        /Stop the application, or have it open the directory with `shared: true`/,
      );
    }
    await using home = await Cluster.open({ dataDir, shared: true, ...small });
    await refuses([...args, '--replace'], /The source has no maps to migrate/);
    await home.map('teas').set('a', 1);
    await refuses([...args, 'tees', '--replace'], /The source has no map named "tees"/);
    await refuses(
      argsOf(dataDir, path.dirname(file)),
      /is not empty and is not a Ringlet data directory/,
    );
    const nodeOptions = ['--import', import.meta.resolve('../helpers/move/without-sdk.ts')];
    const { stderr } = await runCommand(args, { nodeOptions });
    t.regex(stderr, /npm install @aws-sdk\/client-dynamodb\n$/);
    t.deepEqual(fs.readdirSync(path.dirname(file)), ['data']);
  },
);

test.serial(
  'map migration: the command fails if the target cannot enforce a unique index [slow]',
  async (t) => {
    await using dynalite = await startDynalite();
    const { dataDir, args } = routeOf(t, 'unconstrained', dynalite.url);
    await using home = await Cluster.open({ dataDir, shared: true, ...small });
    const indexes = { email: { fields: 'email', unique: true } };
    await home.map('users', { indexes }).set('ann', { email: 'a' });
    await home.map('own', { codec: structured(), indexes }).set('ann', { email: 'a' });
    const { status, stdout } = await runBriefly(args);
    t.is(status, 1);
    t.regex(stdout, /the unique index email, which needs the codec structured/);
    t.regex(stdout, /the unique index email, which the target does not support/);
    t.regex(stdout, /do not switch the application.*does not enforce the unique indexes/);
  },
);
