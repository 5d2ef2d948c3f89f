/** Fences in real data directories: backups, exports, other processes, and the stored format. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { decodeWrites } from '../../../lib/core/clock/intent-writes.ts';
import { codeOf } from '../../../lib/core/errors.ts';
import { Cluster } from '../../../lib/index.ts';
import { findItem, findOverridden } from '../../../lib/maps/contract/format/item.ts';
import {
  boundOf,
  decodeFence,
  encodeFence,
} from '../../../lib/maps/sequencer/recovery/fences/fence.ts';
import { decodeMark } from '../../../lib/maps/sequencer/recovery/fences/settled-mark.ts';
import { InDoubtWrites } from '../../../lib/maps/sequencer/recovery/in-doubt-writes.ts';
import { listVoidedFiles } from '../../../workers/storage/directory/voided-files.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const keysOf = (cluster: Cluster) => listOf(cluster.map('m').keys());

/** Opens a cluster with the item "kept". Only node c, which is down, has the unacknowledged item "ghost". */
async function open(t: ExecutionContext, shared = false) {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { dataDir, nodes: 3, threads: 1, requestTimeoutMs: 60_000 };
  {
    await using first = await Cluster.open(options);
    await first.map('m').set('kept', 1);
    await first.repair();
    await first.network.rule('late', { kinds: ['ReplicaPut', 'SyncRoots'] }, { type: 'drop' });
    const sent = Promise.withResolvers<void>();
    const stop = await first.network.observe({ kinds: ['ReplicaPut'] }, () => sent.resolve());
    first
      .map('m', { location: 'c' })
      .set('ghost', 2)
      .catch(() => {});
    await sent.promise;
    await stop();
  }
  const cluster = await Cluster.open({ ...options, shared });
  t.teardown(() => cluster.close());
  await cluster.node('c').kill();
  return { cluster, options };
}

test('an unacknowledged write on a node that is down appears if no listing has missed it', async (t) => {
  const { cluster } = await open(t);
  await cluster.node('c').restart();
  await cluster.repair();
  t.deepEqual(await keysOf(cluster), ['ghost', 'kept']);
});

test('a backup keeps the fences, and the items that they spare', async (t) => {
  const { cluster, options } = await open(t);
  t.deepEqual(await listOf(cluster.map('m').keys({ gte: 'x' })), []);
  const backup = path.join(temporaryFolder(t), 'backup');
  await cluster.backup(backup);
  const dataDir = path.join(temporaryFolder(t), 'restored');
  await Cluster.restore(backup, dataDir);
  await using restored = await Cluster.open({ ...options, dataDir });
  await restored.repair();
  t.deepEqual(await keysOf(restored), ['kept']);
});

test('the listing of a client process is fenced', async (t) => {
  const { cluster, options } = await open(t, true);
  const client = await SharedProcess.start(t, { dataDir: options.dataDir });
  t.deepEqual(await client.call((own) => Array.fromAsync(own.map('m').keys())), ['kept']);
  await cluster.node('c').restart();
  await cluster.repair();
  t.deepEqual(await keysOf(cluster), ['kept']);
});

test('an export with its own quorum omits a void write', async (t) => {
  const { compare } = InDoubtWrites.prototype;
  t.teardown(() => Object.assign(InDoubtWrites.prototype, { compare }));
  InDoubtWrites.prototype.compare = function (_, onEqual) {
    return compare.call(this, [], onEqual);
  };
  const { cluster } = await open(t);
  t.deepEqual(await keysOf(cluster), ['kept']);
  await cluster.node('c').restart();
  await cluster.repair();
  const lines = await listOf(cluster.export({ r: 1 }));
  t.deepEqual(
    lines.map((line) => JSON.parse(line).key),
    ['kept'],
  );
});

test('a directory with fences is intact, and keeps its items when it loses two nodes', async (t) => {
  const { cluster, options } = await open(t);
  await keysOf(cluster);
  await cluster.close();
  t.like(await runCommand(['inspect', options.dataDir]), { status: 0 });
  for (const id of 'ab') fs.rmSync(path.join(options.dataDir, `${id}.db`));
  t.like(await runCommand(['recover', options.dataDir, '--yes']), { status: 0 });
  await using recovered = await Cluster.open(options);
  t.is(await recovered.map('m').get('kept'), 1);
});

const GHOST = '{"map":"m","key":"ghost","json":2}\n';
const voidedIn = (directory: string) =>
  fs.readdirSync(directory).filter((name) => name.includes('voided'));

test('a void value is saved in a private file, which is reported and can be imported', async (t) => {
  const { cluster, options } = await open(t, true);
  const { dataDir } = options;
  const client = await SharedProcess.start(t, { dataDir });
  const warnings: string[] = [];
  const onWarning = (warning: Error) => warnings.push(`${codeOf(warning)} ${warning.message}`);
  process.on('warning', onWarning);
  t.teardown(() => process.off('warning', onWarning));
  await keysOf(cluster);
  await cluster.node('c').restart();
  t.like(await client.call((own) => own.repair()), { voidedCount: 1, isComplete: true });
  const file = path.join(cluster.dataDir, voidedIn(dataDir)[0]!);
  t.is(fs.readFileSync(file, 'utf8'), GHOST);
  if (process.platform !== 'win32') t.is(fs.statSync(file).mode & 0o777, 0o600);
  t.like(
    cluster.events.recent.findLast(({ type }) => type === 'voided'),
    { file, count: 1 },
  );
  t.regex(warnings.join(), /RINGLET_VALUES_VOIDED Crash recovery has voided 1 map value,/);

  const backup = path.join(temporaryFolder(t), 'backup');
  await cluster.backup(backup);
  await cluster.node('a').wipe();
  await cluster.node('a').restart();
  await cluster.repair();
  await client.call((own) => own.close());
  await cluster.close();
  const inspected = await runCommand(['inspect', dataDir]);
  t.is(inspected.status, 0);
  t.regex(inspected.stdout, /voided 1 map value,/);
  for (const id of 'ab') fs.rmSync(path.join(dataDir, `${id}.db`));
  t.like(await runCommand(['recover', dataDir, '--yes']), { status: 0 });
  t.like(await runCommand(['restore', backup, dataDir]), { status: 0 });
  t.like(await runCommand(['import', dataDir, file]), { status: 0 });
  await using restored = await Cluster.open(options);
  t.deepEqual(await keysOf(restored), ['ghost', 'kept']);
  t.is(voidedIn(dataDir).length, 1);
  fs.rmSync(file);
  t.false('voidedCount' in (await restored.repair()));
});

test('a void value stays on the nodes while its file cannot be written', async (t) => {
  const { cluster, options } = await open(t);
  // A directory with the name of the temporary file makes each attempt fail, even for root.
  const obstacle = path.join(options.dataDir, 'marks', 'unfinished-export');
  fs.mkdirSync(obstacle);
  await keysOf(cluster);
  await cluster.node('c').restart();
  t.false('voidedCount' in (await cluster.repair()));
  t.deepEqual(await keysOf(cluster), ['kept']);
  await cluster.close();
  fs.rmdirSync(obstacle);
  t.deepEqual(voidedIn(options.dataDir), []);
  await using reopened = await Cluster.open(options);
  t.like(await reopened.repair(), { voidedCount: 1 });
  const [name] = voidedIn(options.dataDir);
  t.is(fs.readFileSync(path.join(options.dataDir, name!), 'utf8'), GHOST);
});

test('a repair sweeps only the partitions that it has repaired', async (t) => {
  const { sweepNow } = InDoubtWrites.prototype;
  t.teardown(() => Object.assign(InDoubtWrites.prototype, { sweepNow }));
  const swept: PartitionId[] = [];
  InDoubtWrites.prototype.sweepNow = function (wanted) {
    swept.push(...wanted);
    return sweepNow.call(this, wanted);
  };
  const { cluster, options } = await open(t, true);
  const client = await SharedProcess.start(t, { dataDir: options.dataDir });
  await keysOf(cluster);
  t.like(await client.call((own) => own.repair()), { isComplete: false });
  t.deepEqual(swept, []);
});

test('the count of voided values ignores the blank lines of an edited file', async (t) => {
  const directory = fs.realpathSync(temporaryFolder(t));
  const file = path.join(directory, 'voided-edited.jsonl');
  fs.writeFileSync(file, `${GHOST}\r\n\n${GHOST.trim()}`);
  fs.writeFileSync(path.join(directory, 'voided-emptied.jsonl'), '\n');
  t.deepEqual(await listVoidedFiles([directory]), [{ path: file, count: 2 }]);
});

test('a settled mark and a rewrite of format 1 are still read', (t) => {
  t.is(decodeMark(Buffer.from('d00f', 'hex')), 2000);
  const rewrite = Buffer.from('1003020007ffffffffffffff0f0902000004010707010004010909', 'hex');
  t.like(findItem(rewrite, false), { sequenceNumber: 9, rewriteOf: 0 });
  t.like(findOverridden(rewrite), [{ sequenceNumber: 7 }]);
});

test('a fence of format 1 is still read, and looks like an empty intent to earlier releases', (t) => {
  const bytes = Uint8Array.from(
    Buffer.from(readText('test/data/fence-format-1.hex').trim(), 'hex'),
  );
  const fence = decodeFence(bytes)!;
  const boundsIn = (partition: number) =>
    ['a', 'kept', 'ghost', 'z'].map((key) =>
      boundOf(fence, {
        partition: partition as PartitionId,
        recordKey: recordKey(mapPrefix('m'), key),
      }),
    );
  t.deepEqual(boundsIn(300), [0, 0, 2000, 0]);
  t.deepEqual(boundsIn(2), [0, 0, 0, 0]);
  t.deepEqual(encodeFence(fence), bytes);
  t.deepEqual(decodeWrites(bytes), []);
});
