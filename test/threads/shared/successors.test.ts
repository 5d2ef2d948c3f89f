/**
 * Tests which process becomes the host of a shared directory after a failover, and for how long.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Cluster } from '../../../lib/index.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { findSocket } from '../../../workers/storage/directory/socket-path.ts';
import { askUntil, Seen, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const serverFile = fileURLToPath(new URL('../../helpers/shared/shared-server.ts', import.meta.url));

// No request waits for a replacement that has not started, so an old process is the host in between.
for (const [order, count] of Object.entries({ 'stop first': 2, 'start first': 1 })) {
  test(`failover: a rolling restart of all server processes changes the host ${count === 1 ? 'once' : 'twice'} (${order})`, async (t) => {
    const given = ['--no-warnings', serverFile, path.join(temporaryFolder(t), 'data'), order];
    const { stdout } = await promisify(execFile)(process.execPath, given, { timeout: WAIT_MS_MAX });
    t.is(stdout, `${count}\n`);
  });
}

test('failover: candidates are ranked by process age, and keep their ranks while the host shuts down', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const join = async (ageMs: number) =>
    (await ProcessClient.join(fs.realpathSync(dataDir), WAIT_MS_MAX, { ageMs }))!;
  // After a failover, the processes reconnect in any order.
  const [young, old, gone] = [await join(3_600_000), await join(7_200_000), await join(0)];
  await askUntil(() => old.successorRank === 2);
  gone.close();
  await askUntil(() => old.successorRank === 1 && young.successorRank === 0);
  young.onNotification = ({ type }) => type === 'leaving' && young.close();
  await cluster.close();
  await old.closed;
  t.is(old.successorRank, 1);
});

test("failover: a candidate's wait for newer processes starts only after the host has shut down", async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const oldest = await SharedProcess.start(t, { dataDir });
  // These clients do not disconnect, so `close` waits for 1 s. Each then gets 250 ms to become the host.
  for (let count = 0; count < 4; count++)
    await ProcessClient.join(fs.realpathSync(dataDir), WAIT_MS_MAX);
  const startMs = performance.now();
  await cluster.close();
  await askUntil(() => findSocket(dataDir));
  t.true(performance.now() - startMs >= 2000);
  await t.notThrowsAsync(oldest.call((own) => own.map('m').get('k', { timeoutMs: 60_000 })));
});

test('failover: a candidate stops waiting for newer processes when its requests would time out', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await Cluster.open({ ...sharedOptions, dataDir });
  const older = await SharedProcess.start(t, { dataDir });
  // Each client gets 250 ms to become the host, and none does. The total exceeds the timeout of `askUntil`.
  const join = () => ProcessClient.join(fs.realpathSync(dataDir), WAIT_MS_MAX, { mayHost: true });
  const younger = await Promise.all(Array.from({ length: 300 }, join));
  await first.close();
  for (const client of younger) client!.close();
  const get = () =>
    older.call((cluster) =>
      cluster
        .map('items')
        .has('a', { timeoutMs: 200 })
        .then(
          () => true,
          () => false,
        ),
    );
  t.true(await askUntil(get));
});

test('a script that became the host by failover exits when its own work is done, despite client requests', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { ...sharedOptions, dataDir, requestTimeoutMs: WAIT_MS_MAX };
  const first = await Cluster.open(options);
  t.teardown(() => first.close());
  const { href } = new URL('../../../lib/index.ts', import.meta.url);
  const program = `
    const { Cluster } = await import('${href}');
    const cluster = await Cluster.open(${JSON.stringify(options)});
    console.log('open');
    await new Promise((resolve) => process.stdin.once('end', resolve).resume());
    await cluster.map('signs').get('done');
    // Another module of the same application also opens the directory.
    await Cluster.open(${JSON.stringify(options)});
    const changes = cluster.map('signs').watch();
    const change = changes.next();
    console.log('watching');
    console.log((await change).value.key);
    await changes.return();`;
  const given = ['--no-warnings', '--input-type=module', '--eval', program];
  const script = spawn(process.execPath, given, { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => script.kill('SIGKILL'));
  const ended = once(script, 'exit');
  const lines = new Seen<string>();
  createInterface({ input: script.stdout }).on('line', lines.add);
  await lines.next((line) => line === 'open');
  await first.close();
  await using cluster = await Cluster.open({ ...options, host: false });
  script.stdin.end();
  await lines.next((line) => line === 'watching');

  const counts = cluster.map<number>('counts');
  let count = 0;
  let isCounting = true;
  const counting = Promise.allSettled(
    Array.from({ length: 8 }, async () => {
      while (isCounting) await counts.update('k', (found = 0) => found + 1).then(() => count++);
    }),
  );
  // The watch keeps the script busy. It checks twice for idleness, 250 ms apart, before it hands over.
  const startMs = performance.now();
  await askUntil(
    () => counts.get('k'),
    () => performance.now() - startMs > 1000,
  );
  await cluster.map('signs').set('done', 1);
  t.deepEqual(await within(ended, () => lines.all), [0, null]);
  t.is(lines.all.at(-1), 'done');
  await using next = await Cluster.open(options);
  isCounting = false;
  await counting;
  t.true((await next.map<number>('counts').get('k'))! >= count);
});

test('a host whose directory was taken over by another process fails over to the next host', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({
    ...sharedOptions,
    dataDir,
    requestTimeoutMs: WAIT_MS_MAX,
  });
  await cluster.map('m').set('k', 1);
  await cluster.bucket('b').put('k', Uint8Array.of(1));
  const downs = new Seen<unknown>();
  cluster.events.on('down', downs.add);
  const lockFile = path.join(dataDir, 'ringlet.lock');
  // Closing any descriptor of the file releases the lock, which a process in another container then takes.
  fs.readFileSync(lockFile);
  const sqlite = createRequire(import.meta.url).resolve('better-sqlite3');
  const program = `const database = new (require(${JSON.stringify(sqlite)}))(${JSON.stringify(lockFile)});
    database.exec('DELETE FROM owner; INSERT INTO owner VALUES (1)')`;
  execFileSync(process.execPath, ['--eval', program]);
  await downs.next(() => true);
  t.is(await cluster.map('m').get('k'), 1);
  t.is((await cluster.bucket('b').get('k')).siblings.length, 1);
});
