/** `ringlet start` warns if its quorums or latencies differ from the directory's last run. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../lib/index.ts';
import { runBriefly } from '../helpers/command/command.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

/** Starts and stops a cluster, and returns its warnings. */
async function start(t: ExecutionContext, data: string, flags = ''): Promise<string> {
  const rest = `--threads 0 --durability normal ${flags}`.trim().split(' ');
  const { status, stderr } = await runBriefly(['start', '--data', data, ...rest]);
  t.is(status, 0, stderr);
  return stderr;
}

test('a start reports other latencies, with options that restore them', async (t) => {
  const data = quickFolder(t);
  t.is(await start(t, data, '--nodes 3 --zones us,eu,ap --zone-latency 1ms,ap=2ms'), '');
  {
    await using _host = await Cluster.open({ dataDir: data, shared: true });
    t.is(await start(t, data), '', 'joining another process is not a run');
  }
  const same = '--zones us,eu,ap --zone-latency us:eu=1ms,us:ap=2ms,eu:ap=2ms';
  t.is(await start(t, data, same), '');
  t.regex(await start(t, data), new RegExp(`latency of 0ms.* pass ${same}\\.`));
  t.is(await start(t, data), '');
});

test('a start reports that it lacks the quorums of an import', async (t) => {
  const data = quickFolder(t);
  const input = '{"map":"stock","key":"tea","json":1}\n';
  const imported = await runBriefly(['import', data, '--replication', '5,2,4'], { input });
  t.is(imported.status, 0, imported.stderr);
  t.regex(await start(t, data), /N=5 R=3 W=3.* used N=5 R=2 W=4.*--replication 5,2,4/);
  fs.writeFileSync(path.join(data, 'last-run.json'), '{');
  t.is(await start(t, data), '');
});

test('a start with another N fails, unless the change is allowed', async (t) => {
  const data = quickFolder(t);
  await start(t, data);
  const args = ['start', '--data', data, '--replication', '1,1,1'];
  const { status, stderr } = await runBriefly(args, { input: '' });
  t.is(status, 2);
  t.regex(stderr, /--allow-replication-change/);
  t.is((await runBriefly([...args, '--allow-replication-change'], { input: '' })).status, 0);
});
