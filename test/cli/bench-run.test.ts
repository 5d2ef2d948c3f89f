/** Timed runs of `ringlet bench`, runs on a map, and the partial results after Ctrl-C. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { bytes, Cluster } from '../../lib/index.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';

const SMALL = ['--records', '20', '--threads', '1', '--clients', '4'] as const;

const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-run-'));

test.after.always(() => {
  fs.rmSync(directory, { recursive: true, force: true });
});

test.serial('operationcount=0 with maxexecutiontime is a timed run after a warm-up', async (t) => {
  const out = path.join(directory, 'timed.html');
  const { status, stdout, stderr } = await runBriefly([
    ...['bench', ...SMALL, '--durability', 'memory', '--warmup', '200ms', '--out', out, '--json'],
    ...['-p', 'operationcount=0', '-p', 'maxexecutiontime=1'],
  ]);
  t.is(status, 0, stderr);
  const result = JSON.parse(stdout);
  t.true(result.operations > 0 && result.seconds >= 1 && result.cpuMicrosPerOperation > 0);
  t.true(result.warmup.seconds >= 0.2);
  t.like(result.settings, { operationcount: 0, durationSeconds: 1, warmupSeconds: 0.2 });
  t.like(result.notices, [{ code: 'too-short' }]);
  t.regex(fs.readFileSync(out, 'utf8'), /too short to be meaningful.*µs per operation/s);
});

test.serial('--api map runs every type of operation on a map [slow]', async (t) => {
  const dataDir = path.join(directory, 'data');
  const { status, stdout, stderr } = await runBriefly([
    ...['bench', ...SMALL, '--api', 'map', '--data', dataDir, '--durability', 'normal', '--json'],
    ...['-p', 'operationcount=60', '--seed', '1'],
    ...['read', 'update', 'insert', 'scan', 'readmodifywrite'].flatMap((kind) => [
      '-p',
      `${kind}proportion=0.2`,
    ]),
  ]);
  t.is(status, 0, stderr);
  const result = JSON.parse(stdout);
  t.like(result, { operations: 60, errors: 0, notFound: 0, warmup: null });
  t.is(Object.keys(result.byOperation).length, 5);
  const cluster = await Cluster.open({ dataDir });
  t.teardown(() => cluster.close());
  let count = 0;
  for await (const _ of cluster.map('usertable', { codec: bytes }).keys()) count++;
  t.is(count, 20 + result.byOperation.INSERT.operations);
});

test.serial(
  'bench prints the zones and the majority quorums that a map actually uses',
  async (t) => {
    const out = path.join(directory, 'map.html');
    const { status, stdout, stderr } = await runBriefly([
      ...['bench', ...SMALL, '--api', 'map', '--replication', '3,1,1', '--zones', '3'],
      ...['--durability', 'memory', '-p', 'operationcount=10', '--out', out],
    ]);
    t.is(status, 0, stderr);
    t.regex(stdout, /^cluster .*3 zones, N=3 R=2 W=2/m);
    t.regex(fs.readFileSync(out, 'utf8'), /N=3 R=2 W=2.*<dd>3 zones, clients in every zone</s);
  },
);

test.serial('Ctrl-C prints the results so far and removes the cluster [slow]', async (t) => {
  const temporary = fs.mkdtempSync(path.join(directory, 'tmp-'));
  const { status, stdout, stderr } = await runCommand(['bench', ...SMALL, '--warmup', '1h'], {
    env: { TMPDIR: temporary },
    signalAfter: { text: 'clients', signal: 'SIGINT' },
  });
  t.is(status, 130);
  t.is(stderr, 'ringlet: interrupted\n');
  t.regex(stdout, /^load +\d+ .*interrupted before the measured run started/ms);
  t.deepEqual(fs.readdirSync(temporary), []);
});
