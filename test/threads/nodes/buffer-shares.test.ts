/** Tests that the nodes of all threads share one pool for their write buffers. */
import { bytes, Cluster } from '../../../lib/index.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const VALUE_BYTES = 64 * 1024;

/** Writes as much as the pool holds, and returns the largest fraction of it that a node has used. */
async function measureShare(cluster: Cluster): Promise<number> {
  const poolBytes = cluster.config.memory.writeBufferBytes;
  const map = cluster.map('items', { codec: bytes });
  let peakBytes = 0;
  for (let index = 0; index < poolBytes / VALUE_BYTES; index++) {
    await map.set(`k${index % 32}`, new Uint8Array(VALUE_BYTES));
    const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
    peakBytes = Math.max(peakBytes, ...nodes.map(({ store }) => store.journalBytes));
  }
  return peakBytes / poolBytes;
}

test("a node's share of the write buffers shrinks after a join and grows after a leave", async (t) => {
  await using cluster = await Cluster.open({
    dataDir: temporaryFolder(t),
    nodes: 2,
    threads: 2,
    partitions: 8,
    durability: 'normal',
    requestTimeoutMs: 60_000,
    background: { idleMs: 1e9 },
    limits: { memoryBytesMax: 100 * 2 ** 20, valueBytesMax: 2 * VALUE_BYTES },
  });
  await (await cluster.plan().join('c').join('d').commit()).done;
  t.true((await measureShare(cluster)) < 0.3);
  await (await cluster.plan().leave('c').leave('d').commit()).done;
  t.true((await measureShare(cluster)) > 0.3);
});
