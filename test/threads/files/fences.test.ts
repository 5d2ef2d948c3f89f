/** Fences in real data directories: backups, exports, other processes, and the stored format. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { decodeWrites } from '../../../lib/core/clock/intent-writes.ts';
import { Cluster } from '../../../lib/index.ts';
import {
  boundOf,
  decodeFence,
  encodeFence,
} from '../../../lib/maps/sequencer/recovery/fences/fence.ts';
import { InDoubtWrites } from '../../../lib/maps/sequencer/recovery/in-doubt-writes.ts';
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
