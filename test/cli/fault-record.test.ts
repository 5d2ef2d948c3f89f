/** The record of faults and requests that a background cluster keeps for all of its clients. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster, string } from '../../lib/index.ts';
import { explainKey, recordRequests } from '../../lib/local-cluster/history/explain-key.ts';
import { runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

test.serial(
  'ctl explains the requests of an application, and a benchmark plays the logged faults',
  async (t) => {
    const dataDir = path.join(temporaryFolder(t), 'data');
    const ctl = async (...words: string[]) =>
      (await runCommand(['ctl', '--data', dataDir, '--bucket', 'b', ...words])).stdout;
    await runCommand(['start', '--data', dataDir, '--nodes', '3', '--background']);
    try {
      await using cluster = await Cluster.open({ dataDir, shared: true, host: false });
      await cluster.bucket('b', { codec: string }).put('k', 'old', { w: 3 });
      await cluster.network.partition([['a']]);
      await ctl('--location', 'b', 'set', 'k', 'new');
      await cluster.bucket('b', { location: 'a' }).get('k', { r: 1 });
      await cluster.node('c').slowDisk(5);
      t.regex(
        await ctl('explain', 'k'),
        /^Read 4 missed write 3: R was 1, and node a was isolated/m,
      );
      t.regex(
        await ctl('chaos', 'kill', 'for', '0.5s'),
        /^[\d.]+s kill .*\n(.*\n)*[\d.]+s restart /,
      );
      t.regex(await ctl('events'), /^\d\d:\d\d:\d\d\.\d{3} {2}Network partition: a \| b, c$/m);
      const timeline = await ctl('events', 'timeline');
      t.regex(timeline, /^1s partition a\|b,c\n[\d.]+s slow-disk c 5ms\n[\d.]+s kill /);
      const file = path.join(dataDir, '..', 'faults.timeline');
      fs.writeFileSync(file, timeline);
      const { status, stderr } = await runCommand(
        'bench --simulated --nodes 3 --records 10 --target 5 --timeline'.split(' ').concat(file),
      );
      t.is(status, 0, stderr);
    } finally {
      await runCommand(['stop', '--data', dataDir]);
    }
    t.regex(
      fs.readFileSync(path.join(dataDir, 'ringlet.log'), 'utf8'),
      /^\S+Z Network partition: a \| b, c\. \[1s partition a\|b,c\]$/m,
    );
  },
);

test.serial('chaos prints its events, and a run of those events is the same run', async (t) => {
  const bench = (...events: string[]) =>
    runCommand([
      'bench',
      ...'--simulated --records 20 --target 30 --duration 12s --zones 3'.split(' '),
      ...events.flatMap((event) => ['--at', event]),
    ]);
  const drawn = await bench('0s chaos');
  const events = [...drawn.stdout.matchAll(/^(?:chaos| {5}) {5}([\d.]+s .*)$/gm)].map(
    ([, event]) => event!,
  );
  const fingerprintOf = ({ stdout }: { stdout: string }) => /^Fingerprint .*/m.exec(stdout)![0];
  t.true(drawn.status === 0 && events.length >= 6, drawn.stdout);
  t.is(fingerprintOf(await bench(...events)), fingerprintOf(drawn));
});

test.serial(
  'after a failover, the recording continues and the faults of the old host have ended',
  async (t) => {
    const dataDir = path.join(temporaryFolder(t), 'data');
    await runCommand(['start', '--data', dataDir, '--nodes', '3', '--background', '--no-history']);
    await using cluster = await Cluster.open({ dataDir, shared: true });
    const explain = () => explainKey(cluster, { kind: 'bucket', name: 'b', key: 'k' });
    const { notes } = await explain();
    await using _ = await recordRequests(cluster);
    await cluster.node('b').kill();
    await runCommand(['stop', '--data', dataDir]);
    t.regex(notes[0]!, /has not recorded/);
    await askUntil(async () => {
      await cluster.bucket('b').get('k');
      return (await explain()).requests.length > 0;
    });
    t.is((await explain()).requests.at(-1)!.faults, '');
  },
);
