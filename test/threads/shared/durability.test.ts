/** A process that shares a directory never gets a weaker durability than it has asked for. */
import path from 'node:path';
import { openOwnCluster } from '../../../lib/emulators/own-cluster.ts';
import { Cluster } from '../../../lib/index.ts';
import { runBriefly } from '../../helpers/command/command.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const weakerHost = { code: 'RINGLET_OPTION_INVALID', message: /--durability normal/ };

test('the servers fsync the writes to a data directory, but not those to a temporary one', async (t) => {
  await using stored = await openOwnCluster({ dataDir: quickFolder(t), seed: 1 });
  await using temporary = await openOwnCluster({ seed: 1 });
  t.deepEqual([stored.config.durability, temporary.config.durability], ['full', 'normal']);
});

test('a host with a weaker durability is rejected in its own process', async (t) => {
  const options = { ...sharedOptions, dataDir: path.join(quickFolder(t), 'data') };
  const host = await Cluster.open({ ...options, durability: 'normal' });
  t.teardown(() => host.close());
  await t.throwsAsync(
    Cluster.open(options).then((opened) => opened.close()),
    weakerHost,
  );
  await host.map('teas').set('green', 1);
  await host.close();
  await using next = await Cluster.open(options);
  t.is(await next.map('teas').get('green'), 1);
});

test('a command accepts the durability of an application, unless it serves clients or asks for more [slow]', async (t) => {
  const dataDir = path.join(quickFolder(t), 'data');
  await using host = await Cluster.open({ ...sharedOptions, dataDir, durability: 'normal' });
  await host.map('teas').set('green', 1);
  const statusOf = async (...args: string[]) => (await runBriefly(args, { input: '' })).status;
  t.is(await statusOf('export', dataDir), 0);
  t.is(await statusOf('start', '--data', dataDir), 0);
  t.is(
    (await runBriefly(['import', dataDir], { input: '{"map":"m","key":"k","json":1}' })).status,
    0,
  );
  t.is(await statusOf('start', '--data', dataDir, '--durability', 'full'), 2);
  t.is(await statusOf('start', '--data', dataDir, '--port', '0'), 2);
  t.is(await statusOf('serve', '--data', dataDir, '--port', '0'), 2);
});

test('a process with a weaker durability keeps that of the host from which it takes over', async (t) => {
  const options = { ...sharedOptions, dataDir: path.join(quickFolder(t), 'data') };
  const first = await SharedProcess.start(t, options);
  await using weaker = await Cluster.open({ ...options, durability: 'normal' });
  await first.kill();
  await weaker.map('teas').set('green', 1);
  await using next = await Cluster.open(options);
  t.is(next.config.durability, 'full');
});

test('a client does not fail over to a host with a weaker durability', async (t) => {
  const options = { ...sharedOptions, dataDir: path.join(quickFolder(t), 'data') };
  const first = await SharedProcess.start(t, options);
  await using client = await Cluster.open({ ...options, host: false });
  await first.kill();
  const weaker = await SharedProcess.start(t, { ...options, durability: 'normal' });
  const write = () => client.map('teas').set('green', 1, { timeoutMs: 100 }).catch(String);
  await askUntil(async () => /--durability normal/.test(await write()));
  await weaker.kill();
  await SharedProcess.start(t, options);
  t.false(await client.map('teas').has('green'));
});
