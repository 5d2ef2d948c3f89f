/** A URL is rejected wherever a path is expected, and never becomes a local directory such as `s3:`. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { findRemoteProblem } from '../../workers/system/remote-path.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const url = 's3://bucket/shop';

test.serial('URLs and remote paths are told apart from local paths', (t) => {
  const remote = [url, 'gs://b', 'HTTPS://b/c', 's3:/b/c', 'ann@nas:/srv', 'ann@nas:', 'nas:/srv'];
  for (const name of [...remote, 'ann@nas:srv', 'ann@[::1]:/srv', 'git+ssh://nas', '10.0.0.1:/a'])
    t.not(findRemoteProblem(name), null, name);
  const windows = ['C:\\data', 'C:/data', 'c://data', 'C:data', '\\\\nas\\share', '\\\\?\\C:\\d'];
  const unix = ['./s3://b', '/srv/s3:/b', '@scope/data', 'at-03:00/a', 'shop@2026-01-01T03:00'];
  for (const name of [...unix, './a:b', 'a/b:c', '2026-01-01T03:00:00+01:00'])
    t.is(findRemoteProblem(name), null, name);
  for (const name of windows) {
    t.is(findRemoteProblem(name, 'win32'), null, name);
    t.not(findRemoteProblem(name, 'linux'), null, name);
  }
  const rclone = [
    'remote:',
    's3:b/shop',
    'my drive:a',
    ':s3:b',
    's3,region=x:b',
    'b2:2026',
    's3:at-03:00',
  ];
  for (const name of [
    ...rclone,
    'nas::module',
    '[::1]:a',
    'ann@nas:2026',
    'nas01:22',
    '10.0.0.10:22/a',
  ])
    t.not(findRemoteProblem(name), null, name);
});

test.serial('the API rejects a URL, unless a cluster already exists under that name', async (t) => {
  const before = process.cwd();
  process.chdir(quickFolder(t));
  t.teardown(() => process.chdir(before));
  const rejected = { code: 'RINGLET_DATADIR_NAME', message: /"s3:\/\/bucket\/shop": it is a URL/ };
  const nodes = [{ id: 'a', folder: url }];
  for (const options of [
    { dataDir: url },
    { dataDir: url, create: false },
    { dataDir: url, shared: true },
    { dataDir: url, shared: true, host: false },
    { dataDir: 'data', nodes },
    { dataDir: 'data', nodes, shared: true },
  ])
    await t.throwsAsync(Cluster.open({ nodes: 1, threads: 0, ...options }), rejected);
  t.deepEqual(fs.readdirSync('.'), []);
  {
    await using cluster = await Cluster.open({ dataDir: 'data', nodes: 1, threads: 0 });
    await cluster.map('teas').set('green', 1);
    await t.throwsAsync(cluster.backup(url), rejected);
    await t.throwsAsync(cluster.backup(url, { keep: 2 }), rejected);
    t.deepEqual(fs.readdirSync('.'), ['data']);
    await cluster.backup(`./${url}`);
    // The local directory that an earlier release created does not make the target valid.
    await t.throwsAsync(cluster.backup('s3://bucket', { keep: 2 }), { code: rejected.code });
  }
  await using existing = await Cluster.open({ dataDir: url, threads: 0 });
  t.is(await existing.map('teas').get('green'), 1);
});

test.serial('every command rejects a URL in place of a path [slow]', async (t) => {
  const data = path.join(quickFolder(t), 'data');
  await (await Cluster.open({ dataDir: data, nodes: 1, threads: 0 })).close();
  const remote = 'nas:shop';
  for (const words of [
    ['backup', data, url],
    ['backup', data, remote, '--keep', '7'],
    ['backup', data, url, '--follow'],
    ['backup', url, data, '--follow'],
    ['export', data, url],
    ['export', data, '--dynamodb', url],
    ['import', url, data],
    ['import', data, url],
    ['inspect', url],
    ['recover', data, '--yes', '--folder', `a=${url}`],
    ['move', '--maps', '--from', data, '--to', remote],
    ['move', '--maps', '--from', data, '--to', `${data}-new`, '--progress', url],
    ['bench', '--out', url],
    ['bench', '--at', `1s backup ${remote}`],
    ['page', '--out', url],
    ['paper', 'fig8', '--out', url],
    ['serve', '--data', url],
    ['try', '--logs', url, 'true'],
  ]) {
    const { status, stderr } = await runBriefly(words);
    t.is(status, 2, words.join(' '));
    t.regex(stderr, /instead of a local path/, words.join(' '));
  }
  t.false(fs.existsSync('s3:') || fs.existsSync(remote));
});
