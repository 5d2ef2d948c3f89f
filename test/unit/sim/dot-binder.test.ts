/** How the oracle learns which writes a `set` has replaced on its coordinator. */
import test from 'ava';
import { bucketPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { DotBinder } from '../../../lib/simulator/model-host/checkers/dot-binder.ts';
import { Oracle, type Write } from '../../../lib/simulator/model-host/checkers/oracle.ts';
import { World } from '../../../lib/simulator/model-host/world/world.ts';
import { hasSeparateValue } from '../../../lib/simulator/shared/disk/separate-values.ts';
import { a } from '../../helpers/cluster/on-disks.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { bytesOf } from '../../helpers/store/store-fixture.ts';

const key = recordKey(bucketPrefix('b'), 'k');
const replication = { n: 1, r: 1, w: 1 };
const ignore = (): void => {};

test('the oracle counts a write as replaced by set() if its value is corrupt but its version is intact', (t) => {
  const oracle = new Oracle({
    lastWriterWins: () => false,
    report: ({ message }) => t.fail(message),
  });
  const dots = new DotBinder(oracle);
  let isOpen = false;
  const world: World = new World({
    seed: 1,
    nodes: 1,
    replication,
    observer: { onCommitted: (node, puts) => isOpen && dots.onCommitted(world, node, puts) },
  });
  isOpen = true;
  const client = world.clients[0]!;
  const partition = partitionOf(world.ring, key);
  const set = (): Write => {
    const value = bytesOf(`written at ${world.nowMs}`);
    const write = oracle.beginWrite(key, value, [], world.nowMs, 0);
    const put = { value, context: [], preferred: null, lastWriterWins: false, isReplacing: true };
    const id = client.startPut(partition, key, put, settingsOf(replication), ignore, ignore);
    dots.recordRequest(client.address, id, write);
    world.runUntil(world.nowMs + 1000);
    return write;
  };

  let replaced = set();
  while (!hasSeparateValue(key, world.store(a).get(partition, key) as Uint8Array)) replaced = set();
  world.disk(a).rotRecord(new Prng(1));
  t.true(set().seen.includes(replaced));
});
